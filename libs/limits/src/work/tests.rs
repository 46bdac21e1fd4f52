use super::*;
use crate::Holder;
use std::sync::mpsc;
use tokio::task::{JoinHandle, yield_now};

async fn submit(
    pool: &WorkPool,
    holder: Holder,
    work: impl FnOnce() + Send + 'static,
) -> JoinHandle<()> {
    let pool = pool.clone();
    let task = tokio::spawn(async move { pool.run(&holder, work).await.0 });
    yield_now().await;
    task
}

/// Submits a job that runs until the returned sender is dropped.
async fn occupy(pool: &WorkPool, holder: Holder) -> mpsc::Sender<()> {
    let (sender, receiver) = mpsc::channel();
    submit(pool, holder, move || receiver.recv().unwrap_or_default()).await;
    sender
}

#[tokio::test]
async fn only_an_administrator_gets_all_threads() {
    for (holder, running) in [(Holder::tenant("a"), 1), (Holder::administrator("a"), 2)] {
        let pool = WorkPool::new(2);
        let mut jobs = Vec::new();
        for _ in 0..3 {
            jobs.push(occupy(&pool, holder.clone()).await);
        }
        let stats = pool.stats();
        assert_eq!((stats.running, stats.queued), (running, 3 - running));
        assert_eq!(stats.holders, [("a".into(), 3)]);
    }
}

#[tokio::test]
async fn holders_are_served_in_turn() {
    let pool = WorkPool::new(2);
    let _first = occupy(&pool, Holder::tenant("x")).await;
    let second = occupy(&pool, Holder::tenant("y")).await;
    let (sender, order) = mpsc::channel();
    let mut tasks = Vec::new();
    for name in ["a", "a", "a", "b", "b", "c"] {
        let sender = sender.clone();
        let work = move || sender.send(name).expect("a receiver");
        tasks.push(submit(&pool, Holder::tenant(name), work).await);
    }
    drop(second);
    for task in tasks {
        task.await.expect("no panic");
    }
    assert_eq!(String::from_iter(order.try_iter()), "abcaba");
}

#[tokio::test]
async fn canceled_job_is_dropped_at_once() {
    let pool = WorkPool::new(2);
    let _running = occupy(&pool, Holder::tenant("a")).await;
    let (sender, receiver) = mpsc::channel();
    let work = move || sender.send(()).expect("a receiver");
    let task = submit(&pool, Holder::tenant("a"), work).await;
    task.abort();
    task.await.expect_err("canceled");
    assert_eq!(receiver.try_recv(), Err(mpsc::TryRecvError::Disconnected));
}

#[tokio::test]
async fn panic_reaches_the_caller_and_frees_the_thread() {
    let pool = WorkPool::new(2);
    let task = submit(&pool, Holder::tenant("a"), || panic!("injected")).await;
    assert!(task.await.is_err_and(|error| error.is_panic()));
    assert_eq!(pool.run(&Holder::tenant("a"), || 1).await.0, 1);
}

#[tokio::test]
async fn driven_future_leaves_the_runtime_and_can_use_the_pool() {
    let pool = WorkPool::new(2);
    let inner = pool.clone();
    let future = async move {
        yield_now().await;
        inner.run(&Holder::tenant("a"), || ()).await;
        std::thread::current().id()
    };
    let thread = pool.drive(&Holder::tenant("a"), future).await;
    assert_ne!(thread, std::thread::current().id());
}

#[test]
fn clones_share_one_budget() {
    let budget = WorkBudget::new(10);
    assert_eq!(budget.clone().spend(6), Ok(()));
    assert_eq!(budget.spend(5), Err(BudgetExhausted));
    assert_eq!(budget.remaining(), 0);
}
