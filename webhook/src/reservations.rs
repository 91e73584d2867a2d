//! Shares a fixed number of connections or buffered bytes between untrusted clients.
//!
//! With a plain semaphore, whichever client fills it first blocks all others. A full
//! [`ReservationPool`] instead cancels ("evicts") reservations of the client that uses the most.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio_util::sync::CancellationToken;

/// The client that a reservation counts against.
#[derive(Clone, Debug)]
pub(crate) struct Owner {
    pub(crate) address: IpAddr,
    /// The request's namespace, or empty if unknown. It distinguishes tenants, whose requests all
    /// come from the API server's address.
    pub(crate) namespace: String,
}

/// A fixed number of connections or bytes, of which clients reserve shares.
#[derive(Debug)]
pub(crate) struct ReservationPool {
    capacity: usize,
    /// Makes a new reservation wait until the cancelled ones have really been dropped, so that
    /// `capacity` is never exceeded.
    permits: Arc<Semaphore>,
    reservations: Mutex<Reservations>,
}

/// The reservations that the pool has not cancelled.
#[derive(Debug, Default)]
struct Reservations {
    /// A logical clock, which provides the ID and `last_used` of each entry.
    clock: u64,
    entries: BTreeMap<u64, Entry>,
}

#[derive(Debug)]
struct Entry {
    owner: Owner,
    amount: usize,
    last_used: u64,
    evicted: CancellationToken,
}

/// A share of a [`ReservationPool`], freed on drop.
#[derive(Debug)]
pub(crate) struct Reservation {
    pool: Arc<ReservationPool>,
    id: u64,
    permit: Option<OwnedSemaphorePermit>,
}

impl ReservationPool {
    pub(crate) fn new(capacity: usize) -> Arc<Self> {
        Arc::new(Self {
            capacity,
            permits: Arc::new(Semaphore::new(capacity)),
            reservations: Mutex::default(),
        })
    }

    /// Reserves `amount` connections or bytes. If the pool is full, cancels reservations of the
    /// client that uses the most. Returns `None` if `amount` exceeds the capacity, or if this
    /// reservation is cancelled before it is granted.
    ///
    /// The pool cancels the reservation through `evicted`. The caller must then drop it promptly.
    pub(crate) async fn reserve(
        self: &Arc<Self>,
        owner: Owner,
        amount: usize,
        evicted: &CancellationToken,
    ) -> Option<Reservation> {
        if amount > self.capacity {
            return None;
        }
        let permits = u32::try_from(amount).ok()?;
        let id = {
            let mut reservations = self.reservations.lock();
            let id = reservations.tick();
            let entry = Entry {
                owner,
                amount,
                last_used: id,
                evicted: evicted.clone(),
            };
            reservations.entries.insert(id, entry);
            while reservations.used() > self.capacity {
                let victim = reservations.victim()?;
                reservations.entries.remove(&victim)?.evicted.cancel();
            }
            id
        };
        // Created before waiting, so that the entry is removed if this future is dropped.
        let mut reservation = Reservation {
            pool: self.clone(),
            id,
            permit: None,
        };
        let permit = self.permits.clone().acquire_many_owned(permits);
        reservation.permit = evicted.run_until_cancelled(permit).await?.ok();
        Some(reservation)
    }
}

impl Reservations {
    fn tick(&mut self) -> u64 {
        self.clock += 1;
        self.clock
    }

    fn used(&self) -> usize {
        self.entries.values().map(|entry| entry.amount).sum()
    }

    /// Selects the reservation to cancel when the pool is full. Picks the IP address that has
    /// reserved the most, then the namespace with the most from that address, and then its least
    /// recently used reservation.
    ///
    /// The address comes first, because a client that bypasses the API server can claim any
    /// namespace. For example, if the API server holds 6 MiB for namespace `a` and 2 MiB for `b`,
    /// and another client holds 7 MiB, a request of `a` is cancelled.
    fn victim(&self) -> Option<u64> {
        let mut usage = BTreeMap::<_, usize>::new();
        for Entry { owner, amount, .. } in self.entries.values() {
            for namespace in [None, Some(&owner.namespace)] {
                *usage.entry((owner.address, namespace)).or_default() += amount;
            }
        }
        let (id, _) = self.entries.iter().max_by_key(|&(_, entry)| {
            let used = |namespace| usage.get(&(entry.owner.address, namespace)).copied();
            (
                used(None),
                used(Some(&entry.owner.namespace)),
                self.clock - entry.last_used,
            )
        })?;
        Some(*id)
    }
}

impl Reservation {
    /// Marks the reservation as recently used.
    pub(crate) fn touch(&self) {
        let mut reservations = self.pool.reservations.lock();
        let now = reservations.tick();
        if let Some(entry) = reservations.entries.get_mut(&self.id) {
            entry.last_used = now;
        }
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.pool.reservations.lock().entries.remove(&self.id);
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    fn owner(host: u8, namespace: &str) -> Owner {
        Owner {
            address: [127, 0, 0, host].into(),
            namespace: namespace.to_owned(),
        }
    }

    #[tokio::test]
    async fn cancels_a_reservation_of_the_client_that_holds_the_most_and_waits_for_it() {
        // A holder is the last byte of an IP address and a namespace. `touched` is the index of the
        // most recently used holder, and `victim` that of the one to evict.
        for (holders, touched, victim) in [
            ([(1, "a"), (1, "a"), (1, "a")], 0, 1),
            ([(1, "a"), (1, "b"), (1, "b")], 1, 2),
            ([(1, "a"), (2, "b"), (2, "c")], 2, 1),
        ] {
            let pool = ReservationPool::new(3);
            let mut held = Vec::new();
            for (host, namespace) in holders {
                let token = CancellationToken::new();
                let reservation = pool.reserve(owner(host, namespace), 1, &token).await;
                held.push((reservation.unwrap(), token));
            }
            held[touched].0.touch();
            let token = CancellationToken::new();
            let mut next = Box::pin(pool.reserve(owner(3, "a"), 1, &token));
            assert!(next.as_mut().now_or_never().is_none());
            assert!(held.remove(victim).1.is_cancelled(), "{holders:?}");
            assert!(held.iter().all(|(_, token)| !token.is_cancelled()));
            assert!(next.await.is_some());
        }
    }
}
