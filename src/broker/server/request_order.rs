//! The order in which a connection's requests start, and in which their responses are sent.
//!
//! With MessagePack each request starts when it arrives, and its response is sent when it is ready. Kafka's protocol
//! requires responses in the order of the requests. A response that waits for an earlier one takes memory, so there a
//! request only starts when it is the oldest. The exception is Produce: clients send several of these in a row, and
//! their responses are small, so they always start at once.

use std::collections::VecDeque;

use klamm_protocol::Encoding;

/// The next action of a connection.
#[derive(Debug, PartialEq, Eq)]
pub enum Action<R, A> {
    /// Send this response.
    Send(A),
    /// Start this request.
    Start(R),
}

/// The state of a request of a Kafka client.
#[derive(Debug)]
pub enum RequestState<R, A> {
    /// The request starts when it is the oldest.
    Waiting(R),
    Started,
    /// The response waits for earlier ones. `None` if the request has no response.
    Done(Option<A>),
}

/// The requests of a connection, of type `R`, and their responses, of type `A`.
#[derive(Debug)]
pub enum RequestOrder<R, A> {
    /// For MessagePack.
    Any {
        /// The number of the next request.
        next: u64,
    },
    /// For Kafka's protocol.
    Sequential {
        /// The number of the first request in `requests`.
        oldest: u64,
        requests: VecDeque<RequestState<R, A>>,
    },
}

impl<R, A> RequestOrder<R, A> {
    pub fn new(encoding: Encoding) -> RequestOrder<R, A> {
        match encoding {
            Encoding::MessagePack => RequestOrder::Any { next: 0 },
            Encoding::Kafka => RequestOrder::Sequential {
                oldest: 0,
                requests: VecDeque::new(),
            },
        }
    }

    /// Returns the number of a request that starts at once.
    pub fn start_now(&mut self) -> u64 {
        match self {
            RequestOrder::Any { next } => {
                *next += 1;
                *next - 1
            }
            RequestOrder::Sequential { oldest, requests } => {
                requests.push_back(RequestState::Started);
                *oldest + requests.len() as u64 - 1
            }
        }
    }

    /// Adds a request, which is created with its number. It is returned as [`Action::Start`], now or later.
    pub fn add(&mut self, request: impl FnOnce(u64) -> R) -> Option<Action<R, A>> {
        match self {
            RequestOrder::Sequential { oldest, requests } if !requests.is_empty() => {
                let number = *oldest + requests.len() as u64;
                requests.push_back(RequestState::Waiting(request(number)));
                None
            }
            _ => Some(Action::Start(request(self.start_now()))),
        }
    }

    /// Completes a request, with its response if it has one. Call [`Self::next`] for further actions.
    pub fn done(&mut self, number: u64, answer: Option<A>) -> Option<Action<R, A>> {
        match self {
            RequestOrder::Any { .. } => answer.map(Action::Send),
            RequestOrder::Sequential { oldest, requests } => {
                let place = number.checked_sub(*oldest)?;
                *requests.get_mut(usize::try_from(place).ok()?)? = RequestState::Done(answer);
                self.next()
            }
        }
    }

    /// The next action, if any.
    pub fn next(&mut self) -> Option<Action<R, A>> {
        let RequestOrder::Sequential { oldest, requests } = self else {
            return None;
        };
        loop {
            match requests.pop_front()? {
                RequestState::Done(answer) => {
                    *oldest += 1;
                    if let Some(answer) = answer {
                        return Some(Action::Send(answer));
                    }
                }
                RequestState::Started => {
                    requests.push_front(RequestState::Started);
                    return None;
                }
                RequestState::Waiting(request) => {
                    requests.push_front(RequestState::Started);
                    return Some(Action::Start(request));
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    type Case = RequestOrder<(u64, &'static str), &'static str>;

    fn named(name: &'static str) -> impl FnOnce(u64) -> (u64, &'static str) {
        move |number| (number, name)
    }

    #[test]
    fn with_messagepack_requests_start_and_end_in_any_order() {
        let mut order = Case::new(Encoding::MessagePack);
        assert_eq!(order.add(named("fetch")), Some(Action::Start((0, "fetch"))));
        assert_eq!(
            order.add(named("metadata")),
            Some(Action::Start((1, "metadata")))
        );
        assert_eq!(order.start_now(), 2);
        assert_eq!(order.done(1, Some("b")), Some(Action::Send("b")));
        assert_eq!(order.next(), None);
        assert_eq!(order.done(2, None), None);
        assert_eq!(order.done(0, Some("a")), Some(Action::Send("a")));
    }

    #[test]
    fn with_kafka_responses_have_the_order_of_the_requests() {
        let mut order = Case::new(Encoding::Kafka);
        assert_eq!(
            (order.start_now(), order.start_now(), order.start_now()),
            (0, 1, 2)
        );
        assert_eq!(order.done(2, Some("c")), None);
        // A request with acks=0 has no response, and delays no other.
        assert_eq!(order.done(1, None), None);
        assert_eq!(order.done(0, Some("a")), Some(Action::Send("a")));
        assert_eq!(order.next(), Some(Action::Send("c")));
        assert_eq!(order.next(), None);
    }

    #[test]
    fn with_kafka_a_request_starts_when_it_is_the_oldest() {
        let mut order = Case::new(Encoding::Kafka);
        assert_eq!(order.add(named("fetch")), Some(Action::Start((0, "fetch"))));
        assert_eq!(order.add(named("metadata")), None);
        // A later Produce starts at once, but its response waits.
        assert_eq!(order.start_now(), 2);
        assert_eq!(order.done(2, Some("produced")), None);
        assert_eq!(
            order.done(0, Some("fetched")),
            Some(Action::Send("fetched"))
        );
        assert_eq!(order.next(), Some(Action::Start((1, "metadata"))));
        assert_eq!(order.next(), None);
        assert_eq!(
            order.done(1, Some("metadata")),
            Some(Action::Send("metadata"))
        );
        assert_eq!(order.next(), Some(Action::Send("produced")));
        assert_eq!(order.next(), None);
        assert_eq!(order.add(named("again")), Some(Action::Start((3, "again"))));
    }
}
