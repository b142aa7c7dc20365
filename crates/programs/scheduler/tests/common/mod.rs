//! Random task programs, and the scheduler's rules in their plainest form: lists, searches and
//! one fixed order of execution. The plain form is slow and obvious, so that the real
//! scheduler can be compared with it.

use std::collections::VecDeque;

use smr_wire_fuzz::Dice;

/// One step of a task.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Op {
    Lock(usize),
    Unlock(usize),
    Compute(u32),
}

pub(crate) type Program = Vec<Op>;

/// Up to `tasks` programs over `locks` locks. Nested locks are taken in ascending
/// order and given back in any order.
pub(crate) fn programs(dice: &mut Dice, tasks: usize, locks: usize) -> Vec<Program> {
    (0..=dice.below(tasks)).map(|_| program(dice, locks)).collect()
}

fn program(dice: &mut Dice, locks: usize) -> Program {
    let mut ops = Vec::new();
    let mut held: Vec<usize> = Vec::new();
    for _ in 0..dice.below(9) {
        match dice.below(4) {
            0 => ops.push(Op::Compute(u32::try_from(dice.below(200)).unwrap())),
            1 if !held.is_empty() => ops.push(Op::Unlock(held.remove(dice.below(held.len())))),
            _ => {
                let first = held.iter().max().map_or(0, |highest| highest + 1);
                if first < locks {
                    let lock = first + dice.below(locks - first);
                    held.push(lock);
                    ops.push(Op::Lock(lock));
                }
            }
        }
    }
    // The end of the task gives back all remaining locks in the order of acquisition, as guards do.
    ops.extend(held.into_iter().map(Op::Unlock));
    ops
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Status {
    Run,
    WantsTurn(usize),
    OnLock(usize),
    Ended,
}

struct Task {
    program: VecDeque<Op>,
    status: Status,
}

struct Lock {
    owner: Option<usize>,
    queue: Vec<usize>,
    order: Vec<usize>,
}

/// The order in which tasks acquire each lock, with `n` primaries, `s` steps and a
/// fill marker behind the last task.
pub(crate) fn reference(programs: &[Program], locks: usize, n: usize, s: usize) -> Vec<Vec<usize>> {
    let mut tasks: Vec<Task> = programs
        .iter()
        .map(|program| Task { program: program.iter().copied().collect(), status: Status::Run })
        .collect();
    let mut locks: Vec<Lock> =
        (0..locks).map(|_| Lock { owner: None, queue: Vec::new(), order: Vec::new() }).collect();
    loop {
        let primaries: Vec<usize> =
            (0..tasks.len()).filter(|task| tasks[*task].status != Status::Ended).take(n).collect();
        if primaries.is_empty() {
            return locks.into_iter().map(|lock| lock.order).collect();
        }
        let longest = programs.iter().map(Vec::len).max().unwrap_or(0);
        let mut turns: VecDeque<usize> = (0..s.min(longest + 1)).flat_map(|_| primaries.clone()).collect();
        loop {
            let mut moved = false;
            for &task in &primaries {
                while tasks[task].status == Status::Run {
                    moved = true;
                    run(&mut tasks, &mut locks, task);
                }
            }
            if let Some(&task) = turns.front() {
                match tasks[task].status {
                    Status::Ended => {
                        turns.pop_front();
                        moved = true;
                    }
                    Status::WantsTurn(lock) => {
                        turns.pop_front();
                        moved = true;
                        if locks[lock].owner.is_none() {
                            acquire(&mut tasks, &mut locks, task, lock);
                        } else {
                            locks[lock].queue.push(task);
                            tasks[task].status = Status::OnLock(lock);
                        }
                    }
                    Status::Run | Status::OnLock(_) => {}
                }
            }
            if !moved {
                // The task that has the turn is blocked for this round. The others continue without it.
                let Some(&blocked) = turns.front() else { break };
                turns.retain(|task| *task != blocked);
            }
        }
        for &task in &primaries {
            if let Status::OnLock(lock) = tasks[task].status {
                locks[lock].queue.retain(|waiting| *waiting != task);
                tasks[task].status = Status::WantsTurn(lock);
            }
        }
    }
}

fn run(tasks: &mut [Task], locks: &mut [Lock], task: usize) {
    match tasks[task].program.pop_front() {
        None => tasks[task].status = Status::Ended,
        Some(Op::Compute(_)) => {}
        Some(Op::Lock(lock)) => tasks[task].status = Status::WantsTurn(lock),
        Some(Op::Unlock(lock)) => {
            locks[lock].owner = None;
            if !locks[lock].queue.is_empty() {
                let next = locks[lock].queue.remove(0);
                acquire(tasks, locks, next, lock);
            }
        }
    }
}

fn acquire(tasks: &mut [Task], locks: &mut [Lock], task: usize, lock: usize) {
    locks[lock].owner = Some(task);
    locks[lock].order.push(task);
    tasks[task].status = Status::Run;
}
