use std::time::Duration;

use asx::{BoxFuture, ClaimToken, DedupStore};

use crate::{AcceptOptions, Claim, ClaimOptions, Hapax, Token};

type Answer<'a, T> = BoxFuture<'a, Result<T, Box<dyn std::error::Error + Send + Sync>>>;

const DEFAULT_LEASE: Duration = Duration::from_mins(5);

/// asx admits an AS4 message whose timestamp is up to 7 days old.
const SHORTEST_RETENTION: Duration = Duration::from_hours(7 * 24);

/// A durable [`DedupStore`] for asx. Pass it to `inbound`.
#[derive(Clone, Debug)]
#[must_use]
pub struct AsxStore {
    hapax: Hapax,
    prefix: String,
    lease: Duration,
    retain: Duration,
}

impl AsxStore {
    /// A store whose keys begin with `prefix`, such as `dedup:as4:`. All processes of one endpoint
    /// need the same prefix.
    pub fn new(hapax: Hapax, prefix: impl Into<String>) -> Self {
        Self {
            hapax,
            prefix: prefix.into(),
            lease: DEFAULT_LEASE,
            retain: SHORTEST_RETENTION,
        }
    }

    /// How long a handler has a message to itself. The default is 5 minutes. asx does not renew.
    pub fn lease(mut self, lease: Duration) -> Self {
        self.lease = lease;
        self
    }

    /// How long an accepted message is remembered, up to 30 days. Less than 7 days counts as 7.
    pub fn retain(mut self, retain: Duration) -> Self {
        self.retain = retain.max(SHORTEST_RETENTION);
        self
    }
}

impl DedupStore for AsxStore {
    fn claim<'a>(&'a self, key: &'a str) -> Answer<'a, asx::Claim> {
        Box::pin(async move {
            let key = self.prefix.clone() + key;
            let options = ClaimOptions::lease(self.lease).retain(self.retain);
            match self.hapax.claim(&key, options).await? {
                Claim::Claimed { token, .. } => {
                    Ok(asx::Claim::Claimed(ClaimToken::new(token.as_str())))
                }
                Claim::InFlight { .. } => Ok(asx::Claim::InFlight),
                Claim::Duplicate { .. } => Ok(asx::Claim::Duplicate),
                Claim::Conflict | Claim::Unknown => {
                    Err(format!("hapax: {key} has the record of another program").into())
                }
            }
        })
    }

    fn accept<'a>(&'a self, key: &'a str, token: &'a ClaimToken) -> Answer<'a, ()> {
        Box::pin(async move {
            let (key, token) = (self.prefix.clone() + key, Token::from(token.as_str()));
            let options = AcceptOptions::default();
            Ok(self.hapax.accept(&key, &token, options).await?)
        })
    }

    fn abandon<'a>(&'a self, key: &'a str, token: &'a ClaimToken) -> Answer<'a, ()> {
        Box::pin(async move {
            let (key, token) = (self.prefix.clone() + key, Token::from(token.as_str()));
            Ok(self.hapax.abandon(&key, &token).await?)
        })
    }
}
