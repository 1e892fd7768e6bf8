//! Shares one runner among the attempts of a lease. Each attempt sees only its own seat.

use super::child::{Death, Runner, RunnerOutput};
use crate::runner::protocol::{Event, Request};
use std::collections::BTreeMap;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

/// The runner as one attempt sees it. Dropping it ends that attempt's share.
pub(super) struct Seat {
    number: u8,
    orders: UnboundedSender<(u8, Order)>,
    output: UnboundedReceiver<Result<RunnerOutput, Death>>,
}

/// Passes messages between a runner and its seats.
pub(super) struct Usher {
    /// Whether there are several seats. An only job is sent as it is.
    is_shared: bool,
    seats: BTreeMap<u8, UnboundedSender<Result<RunnerOutput, Death>>>,
    orders: UnboundedReceiver<(u8, Order)>,
}

enum Order {
    Send(Request),
    Kill,
    Leave,
}

impl Seat {
    pub(super) fn send(&self, request: Request) {
        let _ = self.orders.send((self.number, Order::Send(request)));
    }

    /// The next output, or how the runner has died. Safe to cancel.
    pub(super) async fn next(&mut self) -> Result<RunnerOutput, Death> {
        self.output.recv().await.unwrap_or_else(|| Err(Death::killed()))
    }

    /// Kills the runner, which ends the jobs of the other seats too, and waits until it is gone.
    pub(super) async fn kill(&mut self) {
        let _ = self.orders.send((self.number, Order::Kill));
        while self.output.recv().await.is_some() {}
    }
}

impl Drop for Seat {
    fn drop(&mut self) {
        let _ = self.orders.send((self.number, Order::Leave));
    }
}

impl Usher {
    pub(super) fn new(count: usize) -> (Usher, Vec<Seat>) {
        let (sender, orders) = unbounded_channel();
        let seat = |number: u8| {
            let (to_seat, output) = unbounded_channel();
            let orders = sender.clone();
            (
                (number, to_seat),
                Seat {
                    number,
                    orders,
                    output,
                },
            )
        };
        let (seats, all) = (0..count as u8).map(seat).unzip();
        let is_shared = count > 1;
        (
            Usher {
                is_shared,
                seats,
                orders,
            },
            all,
        )
    }

    /// Returns the runner when all seats are dropped, if it can take further jobs. After a failure it is ended, because the job may
    /// have left it in any state.
    pub(super) async fn run(mut self, mut runner: Runner) -> Option<Runner> {
        let mut has_failed = false;
        while !self.seats.is_empty() {
            tokio::select! {
                output = runner.next() => {
                    let Some(output) = output else {
                        let death = runner.autopsy().await;
                        self.seats.values().for_each(|seat| drop(seat.send(Err(death.clone()))));
                        return None;
                    };
                    let (seat, output) = match output {
                        RunnerOutput::Event(Event::Seat(seat, event)) => (self.seats.get(&seat), RunnerOutput::Event(*event)),
                        // Lines of the log name no seat. All attempts write to the log of one build.
                        output => (self.seats.values().next(), output),
                    };
                    has_failed |= matches!(output, RunnerOutput::Event(Event::Failed(_)));
                    let _ = seat.map(|seat| seat.send(Ok(output)).is_ok());
                }
                Some((seat, order)) = self.orders.recv() => match order {
                    Order::Send(request) if self.is_shared => runner.send(&Request::Seat(seat, request.into())),
                    Order::Send(request) => runner.send(&request),
                    Order::Kill => {
                        runner.kill().await;
                        return None;
                    }
                    Order::Leave => drop(self.seats.remove(&seat)),
                },
            }
        }
        if has_failed {
            runner.end().await;
            return None;
        }
        Some(runner)
    }
}
