//! Runs blocking disk operations side by side, so that they do not each wait for the disk in turn.

use parking_lot::Mutex;

/// Applies `work` to each of `items` on up to `threads` threads, which include the caller's.
/// Returns the results in the order of the items. After an error, no further item is begun.
pub(crate) fn map<I: Send, T: Send, E: Send>(
    thread_name: &str,
    threads: usize,
    items: impl IntoIterator<Item = I>,
    work: impl Fn(I) -> Result<T, E> + Sync,
) -> Result<Vec<T>, E> {
    let items = Vec::from_iter(items);
    let threads = threads.min(items.len());
    let mut results = Vec::from_iter(items.iter().map(|_| None));
    let queue = Mutex::new(items.into_iter().zip(&mut results));
    let take_next = || queue.lock().next();

    let work_on_queue = || {
        while let Some((item, result)) = take_next() {
            let done = work(item).inspect_err(|_| queue.lock().by_ref().for_each(drop));
            *result = Some(done?);
        }
        Ok(())
    };

    std::thread::scope(|scope| {
        // If a thread cannot be started, the others do its work.
        let spawn = |_| {
            let builder = std::thread::Builder::new().name(thread_name.to_owned());
            builder.spawn_scoped(scope, work_on_queue).ok()
        };
        let helpers = Vec::from_iter((1..threads).filter_map(spawn));

        let own = work_on_queue();
        helpers
            .into_iter()
            .map(|helper| helper.join().expect("disk operations do not panic"))
            .fold(own, Result::and)
    })?;

    Ok(results.into_iter().flatten().collect())
}
