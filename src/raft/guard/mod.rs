//! Corrects the messages between voters, because async-raft 0.6.1 mishandles them.
//!
//! On its own, async-raft loses acknowledged entries, commits entries that only the leader has, and
//! can get stuck without a leader (`docs/internals/adr/0002-async-raft.md`). The checks are plain
//! functions of a message and a log, so that they can be tested directly.
//!
//! The table lists all known bugs of async-raft, the module that works around each, and the test in
//! `raft::tests` that fails without that:
//!
//! | | Bug of async-raft | Workaround | Test |
//! |---|---|---|---|
//! | 1 | When terms differ, a follower answers with its own last index, which the leader takes for a match | `receive` answers with a position below the conflict | `guard::an_entry_of_another_term_is_no_match_…` |
//! | 2 | Such a follower is never repaired, and causes some 400 messages a second | `receive` | `voters::a_voter_with_differing_entries_gets_the_leaders_before_it_counts` |
//! | 3 | The log is truncated after `prev` even if the entries are the same, so a late message deletes acknowledged entries | `receive` removes entries that are already there | `guard::a_message_that_is_late_or_comes_twice_removes_nothing` |
//! | 4 | A heartbeat's `prev` is ignored, and its commit index is trusted | `receive` limits the commit index to verified entries | `guard::a_log_that_differs_commits_nothing_of_it`, `guard::nothing_is_committed_beyond_what_is_verified_…` |
//! | 5 | After `prev` = 0, entries are appended without removing the old ones | `log` replaces entries from the first index on | `guard::new_entries_follow_the_last_one_that_both_logs_have`, `entries_that_are_not_applied_are_replaced_in_one_step` |
//! | 6 | Entries are applied twice or not at all when the leader changes | `state` applies the entries of its own log, each once | `each_entry_of_the_own_log_is_applied_once`, `a_proposal_that_was_written_twice_takes_effect_once` |
//! | 7 | A new leader assumes that its followers have its whole log, and announces all of it as committed | `send` announces only entries of its own term, or applied ones | `guard::a_leader_announces_only_entries_of_its_own_term_…` |
//! | 8 | Votes compare term *and* index, so two of three voters may never elect a leader | `vote` | `guard::a_candidate_with_a_later_term_is_never_behind`, `voters::two_of_three_elect_a_leader_…` |
//! | 9 | The first election after a start takes half a minute | `voter::start_core` sends an empty heartbeat | `faults::voters_that_all_restart_elect_a_leader_at_once_…` |
//! | 10 | A follower that has just caught up gets no uncommitted entries until there is another write | `leadership::resend_entries` | `faults::a_follower_that_has_caught_up_gets_new_entries_without_another_write` |
//! | 11 | A full channel drops an entry, and the follower accepts the gap | `receive` and `log` reject gaps | `guard::a_message_with_a_gap_is_refused_as_a_whole`, `applied_entries_are_never_truncated_and_the_log_has_no_gap` |
//! | 12 | Replication streams loop without a pause when the network fails at once, and continue after the leader's term | `network` pauses; `send` ends them | `voters::a_follower_that_is_down_costs_a_few_messages_a_second`, `guard::a_stream_of_an_earlier_term_ends` |
//! | 13 | A leader that is cut off stays leader, and its requests hang | `leadership`, `proposer` | `voters::a_leader_that_is_cut_off_steps_down_and_the_outcome_of_its_writes_is_unknown` |
//! | 14 | A panic while entries are applied is ignored | `state` stops the node | `faults::a_panic_while_an_entry_is_applied_stops_only_that_node` |
//! | 15 | `client_read` needs one vote too few | not used: `Raft::barrier` is a write | `faults::a_leader_without_followers_confirms_no_barrier` |
//! | 16 | A leader that waits for its disk keeps sending heartbeats, so nobody can write and no other leader is elected | `network` sends nothing while `storage` hangs | `faults::a_leader_whose_disk_hangs_…` |
//!
//! async-raft's snapshots aren't used either: see `guard::a_stream_that_needs_removed_entries_resumes_at_the_first_one_left`, and
//! the tests in `away` for the replacement.

pub(super) mod receive;
pub(super) mod send;
pub(super) mod vote;
