//! Completes an operation for each key with Ruvio's client, as the user app. Its arguments are MODE PORT KEY...

use std::time::Duration;

use ruvio_client::{Client, ClientOptions, IdemState};

fn main() {
    let arguments = Vec::from_iter(std::env::args().skip(1));
    let mut client = Client::connect_with(ClientOptions {
        port: arguments[1].parse().unwrap(),
        username: Some("app".into()),
        password: Some("secret".into()),
        sentinel_master: (arguments[0] == "sentinel").then(|| "mymaster".into()),
        ..ClientOptions::default()
    })
    .unwrap();
    for key in &arguments[2..] {
        assert_eq!(client.idem_begin(key, "digest", "owner", Duration::from_secs(3600)).unwrap(), IdemState::Acquired);
        assert!(client.idem_complete(key, "digest", "owner", b"receipt").unwrap());
    }
}
