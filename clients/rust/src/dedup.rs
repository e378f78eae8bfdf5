use std::collections::HashMap;
use std::time::Duration;

use redis::{Cmd, Value};

use crate::wire::{Tagged, command, decode, millis};
use crate::{Error, Hapax, Token};

/// The answer to [`Hapax::claim`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[must_use]
pub enum Claim {
    /// Do the work. Then call [`Hapax::accept`], or [`Hapax::abandon`] if nothing was done.
    Claimed {
        /// Proves that the claim is yours.
        token: Token,
        /// The fencing token. Each later claim of the key has a greater one.
        fence: u64,
    },
    /// Another attempt holds the key. Retry later.
    InFlight {
        /// The time until its lease ends.
        remaining: Duration,
    },
    /// The work is done.
    Duplicate {
        /// Its result, unless it had none or the result was erased.
        result: Option<Vec<u8>>,
    },
    /// The key belongs to a request with another fingerprint.
    Conflict,
    /// An attempt with [`ClaimOptions::hold`] did not finish. Never retry with a new key.
    Unknown,
}

/// The options of [`Hapax::claim`].
#[derive(Clone, Copy, Debug)]
#[must_use]
pub struct ClaimOptions<'a> {
    lease: Duration,
    retain: Option<Duration>,
    fingerprint: Option<&'a [u8]>,
    label: Option<&'a str>,
    hold: bool,
}

impl<'a> ClaimOptions<'a> {
    /// At least once: when the lease ends, another attempt can take over.
    pub fn lease(lease: Duration) -> Self {
        Self {
            lease,
            retain: None,
            fingerprint: None,
            label: None,
            hold: false,
        }
    }

    /// At most once: when the lease ends, other attempts get [`Claim::Unknown`].
    pub fn hold(lease: Duration) -> Self {
        let hold = true;
        Self {
            hold,
            ..Self::lease(lease)
        }
    }

    /// How long the record is kept: 7 days by default, and at most 30.
    pub fn retain(mut self, retain: Duration) -> Self {
        self.retain = Some(retain);
        self
    }

    /// A digest of the request, of 1 to 128 bytes.
    pub fn fingerprint(mut self, fingerprint: &'a [u8]) -> Self {
        self.fingerprint = Some(fingerprint);
        self
    }

    /// Up to 512 bytes that tell an operator what the work is.
    pub fn label(mut self, label: &'a str) -> Self {
        self.label = Some(label);
        self
    }
}

/// The options of [`Hapax::accept`].
#[derive(Clone, Copy, Debug, Default)]
#[must_use]
pub struct AcceptOptions<'a> {
    result: Option<&'a [u8]>,
    retain: Option<Duration>,
}

impl<'a> AcceptOptions<'a> {
    /// Up to 4 MiB, which later claims get.
    pub fn result(mut self, result: &'a [u8]) -> Self {
        self.result = Some(result);
        self
    }

    /// How long the record is kept from now, if not as long as the claim has said: up to 400 days.
    pub fn retain(mut self, retain: Duration) -> Self {
        self.retain = Some(retain);
        self
    }
}

impl Hapax {
    /// `DEDUP CLAIM`: asks for the right to do the work of `key`.
    pub async fn claim(&self, key: &str, options: ClaimOptions<'_>) -> Result<Claim, Error> {
        let mut claim = command("DEDUP", key, "CLAIM");
        // With ATTEMPT, a resend gets the claim of the first copy.
        claim
            .arg(millis(options.lease))
            .arg(("ATTEMPT", Token::random()?.as_str()))
            .arg(options.retain.map(|retain| ("RETAIN", millis(retain))))
            .arg(options.fingerprint.map(|digest| ("FINGERPRINT", digest)))
            .arg(options.label.map(|label| ("LABEL", label)))
            .arg(options.hold.then_some("HOLD"));
        let mut reply = Tagged::new(self.call(&claim).await.reply?)?;
        Ok(match reply.word.as_str() {
            "claimed" => Claim::Claimed {
                token: Token::from(reply.take::<String>()?.as_str()),
                fence: reply.take()?,
            },
            "inflight" => Claim::InFlight {
                remaining: Duration::from_millis(reply.take()?),
            },
            "duplicate" => Claim::Duplicate {
                result: reply.take()?,
            },
            "conflict" => Claim::Conflict,
            "unknown" => Claim::Unknown,
            _ => return Err(Error::unexpected_reply()),
        })
    }

    /// `DEDUP ACCEPT`: records that the work is done. A second call gets [`Error::Settled`].
    pub async fn accept(
        &self,
        key: &str,
        token: &Token,
        options: AcceptOptions<'_>,
    ) -> Result<(), Error> {
        let mut accept = command("DEDUP", key, "ACCEPT");
        accept
            .arg(token.as_str())
            .arg(options.result.map(|result| ("RESULT", result)))
            .arg(options.retain.map(|retain| ("RETAIN", millis(retain))));
        let outcome = self.call(&accept).await;
        match (outcome.reply, options.result) {
            (Err(Error::Settled), None) if outcome.resent => Ok(()),
            (Err(Error::Settled), Some(result)) if outcome.resent => {
                self.confirm_result(key, result).await
            }
            (reply, _) => reply.map(drop),
        }
    }

    /// An operator accepts with the claim's own token, so SETTLED does not say whose result is stored.
    async fn confirm_result(&self, key: &str, ours: &[u8]) -> Result<(), Error> {
        let mut info = command("DEDUP", key, "INFO");
        let reply = self.call(info.arg("WITHTOKENS")).await.reply;
        let fields: HashMap<String, Value> = decode(reply.map_err(Error::after_lost_reply)?)?;
        match fields.get("result") {
            Some(Value::BulkString(stored)) if stored == ours => Ok(()),
            _ => Err(Error::Stale),
        }
    }

    /// `DEDUP ABANDON`: releases the claim, so that a retry of the same request runs.
    pub async fn abandon(&self, key: &str, token: &Token) -> Result<(), Error> {
        self.release(command("DEDUP", key, "ABANDON").arg(token.as_str()))
            .await
    }

    /// `DEDUP ABANDON FORGET`: also lets a request with another fingerprint have the key.
    pub async fn abandon_and_forget(&self, key: &str, token: &Token) -> Result<(), Error> {
        let mut abandon = command("DEDUP", key, "ABANDON");
        self.release(abandon.arg(token.as_str()).arg("FORGET"))
            .await
    }

    async fn release(&self, abandon: &Cmd) -> Result<(), Error> {
        let outcome = self.call(abandon).await;
        match outcome.reply {
            // The first copy has released the claim, or it was lost before. Either way it has ended.
            Err(Error::Stale) if outcome.resent => Ok(()),
            reply => reply.map(drop),
        }
    }

    /// `DEDUP RENEW`: lets the lease end `lease` from now. Stop the work after [`Error::Stale`].
    pub async fn renew(&self, key: &str, token: &Token, lease: Duration) -> Result<(), Error> {
        let mut renew = command("DEDUP", key, "RENEW");
        renew.arg(token.as_str()).arg(millis(lease));
        self.call(&renew).await.reply.map(drop)
    }

    /// `DEDUP ERASE`: removes the result and the label. The work still counts as done.
    /// It returns false if there is no record.
    pub async fn erase(&self, key: &str) -> Result<bool, Error> {
        decode(self.call(&command("DEDUP", key, "ERASE")).await.reply?)
    }
}
