//! Fetches and encodes the next batch while a GPU runs the current one.

use std::sync::mpsc::sync_channel;

/// Gives `items` to `consume`, in their order. With a GPU, another thread stays one item ahead. On a CPU, that thread would only
/// take cores from the net.
pub fn ahead<T: Send, R>(
    mut items: impl Iterator<Item = T> + Send,
    consume: impl FnOnce(&mut dyn Iterator<Item = T>) -> R,
) -> R {
    if crate::hardware::uses_gpu() {
        on_thread(items, consume)
    } else {
        consume(&mut items)
    }
}

fn on_thread<T: Send, R>(
    items: impl Iterator<Item = T> + Send,
    consume: impl FnOnce(&mut dyn Iterator<Item = T>) -> R,
) -> R {
    std::thread::scope(|scope| {
        // Nothing is buffered: the waiting item is the one that the thread holds.
        let (sender, receiver) = sync_channel(0);
        let thread = scope.spawn(move || {
            for item in items {
                if sender.send(item).is_err() {
                    break;
                }
            }
        });
        let result = consume(&mut receiver.iter());
        drop(receiver);
        if let Err(panic) = thread.join() {
            std::panic::resume_unwind(panic);
        }
        result
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[test]
    fn just_one_item_is_made_while_another_is_in_use() {
        let (sender, made) = std::sync::mpsc::channel();
        let wait = || made.recv_timeout(Duration::from_secs(60));
        on_thread((0..9).inspect(|item| sender.send(*item).unwrap()), |items| {
            assert_eq!(items.next(), Some(0));
            assert_eq!([wait(), wait()], [Ok(0), Ok(1)]);
        });
        assert!(made.try_recv().is_err());
    }

    #[test]
    #[should_panic(expected = "no second item")]
    fn a_panic_is_not_taken_for_the_end() {
        on_thread(
            (0..2).inspect(|item| assert_eq!(*item, 0, "no second item")),
            |items| items.count(),
        );
    }
}
