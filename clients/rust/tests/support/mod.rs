//! The tests use the server that HAPAX_URL names. `make test-rust` starts one.

#![allow(dead_code)] // each test file uses a part

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, SystemTime};

use hapax::Hapax;
use redis::{FromRedisValue, Value};

pub const HOUR: Duration = Duration::from_hours(1);
pub const DAY: Duration = Duration::from_hours(24);

pub fn url() -> String {
    std::env::var("HAPAX_URL").expect("HAPAX_URL is not set. Run make test-rust")
}

pub fn addr() -> String {
    url().trim_start_matches("redis://").to_owned()
}

pub fn client() -> Hapax {
    Hapax::open(url()).unwrap().timeout(HOUR)
}

pub fn new_key() -> String {
    static COUNT: AtomicU64 = AtomicU64::new(0);
    let nanos = SystemTime::UNIX_EPOCH.elapsed().unwrap().as_nanos();
    format!("dedup:{nanos}:{}:", COUNT.fetch_add(1, Ordering::Relaxed))
}

/// Sends a command past the crate.
pub fn raw<T: FromRedisValue>(words: &[&str]) -> T {
    let mut connection = redis::Client::open(url())
        .unwrap()
        .get_connection()
        .unwrap();
    redis::Cmd::new().arg(words).query(&mut connection).unwrap()
}

pub fn info<T: FromRedisValue>(key: &str, field: &str) -> T {
    let mut fields: HashMap<String, Value> = raw(&["DEDUP", key, "INFO"]);
    T::from_redis_value(fields.remove(field).unwrap()).unwrap()
}

pub fn end_lease(key: &str, token: &str) {
    raw::<()>(&["DEDUP", key, "RENEW", token, "1"]);
    while info::<i64>(key, "lease_ms") > 0 {}
}
