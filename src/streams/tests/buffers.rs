//! Work that waits for a commit, or spans several.

use super::*;

#[test]
fn a_key_has_one_total_for_each_commit() {
    let add = |sum: &mut u32, value| {
        *sum += value;
        size_of_val(sum)
    };
    let mut pipe = Pipe::new(|it| it.combine(add));
    let records = [("a", 1, 30), ("b", 10, 20), ("a", 2, 10)];
    let send = |driver: &mut TestDriver| {
        records
            .into_iter()
            .try_for_each(|(key, value, time)| driver.send(&input(), key, value, time))
    };
    pipe.driver.in_one_commit(send).unwrap();
    assert_eq!(pipe.results(), [10, 3]);
    assert_eq!(pipe.send("a", 4, 40), [4]);
}

#[test]
fn only_a_single_value_makes_a_chunk_too_large() {
    let append = |chunk: &mut Vec<u8>, kib: u32| chunk.extend(vec![0; kib as usize * 1024]);
    let mut pipe = Pipe::new(|it| {
        it.flat_map_values(|large| [12, 20, 1, large, 2, 3])
            .in_chunks(append)
            .map_values(|chunk| chunk.len() / 1024)
    });
    assert_eq!(pipe.send("a", 100, 0), [32, 1, 100, 5]);
}

/// Counts up to each value, with a pause after each number.
struct Count;

impl MapProcessor for Count {
    type Key = String;
    type Input = u32;
    type Output = u32;

    fn process(&self, last: u32, scope: &mut MapScope<'_, '_, Self>) -> Result {
        let next = scope.paused_at()?.unwrap_or(1);
        scope.emit(next)?;
        match next < last {
            true => scope.pause(last, &(next + 1)),
            false => Ok(()),
        }
    }
}

#[test]
fn records_wait_behind_a_paused_one() {
    let mut pipe = Pipe::new(|it| {
        it.flat_map_values(|last| [last, 2])
            .process_with_maps("count", Count)
    });
    assert_eq!(pipe.send("a", 3, 0), [1, 2, 3, 1, 2]);
}
