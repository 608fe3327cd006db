//! Takes every change of voters through a joint membership of exactly two sets.
//!
//! openraft would skip that step where the quorums overlap, but the recovery of stale data
//! directories needs each change to commit in the old set too. It would also add a third set to an
//! unfinished change, and no node could read such an entry from its log.

use std::fmt;

use openraft::errors::MembershipError;
use openraft::membership::{RaftMembership, RaftMembershipEdit};
use openraft::{ChangeMembers, Membership, Node};

/// One step of a membership change. If the result is joint, [`Step::finish`] must follow.
#[derive(Debug)]
pub(crate) struct Step<N: Node>(pub ChangeMembers<u64, N>);

impl<N: Node> Step<N> {
    /// Returns the step that keeps only the newest set of voters.
    pub fn finish() -> Self {
        Step(ChangeMembers::AddVoterIds([].into()))
    }
}

impl<N: Node> fmt::Display for Step<N> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl<N: Node> RaftMembershipEdit<Membership<u64, N>> for Step<N> {
    type Error = !;

    fn apply(
        self,
        committed: &Membership<u64, N>,
        retain: bool,
    ) -> Result<Membership<u64, N>, MembershipError<u64, !>> {
        let goal = self.0.apply(committed, retain)?;
        if goal.get_joint_config().iter().all(|voters| committed.get_joint_config().contains(voters)) {
            return Ok(goal);
        }
        Ok(Step::finish().0.apply(committed, retain)?.joint_with(&goal))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::collection::{btree_set, vec};
    use proptest::prelude::*;

    use super::*;

    fn voters() -> impl Strategy<Value = BTreeSet<u64>> {
        prop_oneof![4 => btree_set(0..5_u64, 1..5), 1 => btree_set(0..256_u64, 1..200)]
    }

    proptest! {
        #[test]
        fn each_step_shares_a_set_with_the_last_and_has_at_most_two(sets in vec(voters(), 1..=2), goal in voters()) {
            let start = Membership::<u64, ()>::new_with_defaults(sets, 0..256);
            let middle = Step(ChangeMembers::ReplaceAllVoters(goal.clone())).apply(&start, false).unwrap();
            let end = Step::finish().apply(&middle, false).unwrap();
            for (before, after) in [(&start, &middle), (&middle, &end)] {
                let sets = after.get_joint_config();
                prop_assert!(sets.len() <= 2);
                prop_assert!(sets.iter().any(|set| before.get_joint_config().contains(set)));
                prop_assert!(before.supports_direct_transition_to(after), "openraft would insert a step");
            }
            // The status takes the first set for the previous voters.
            prop_assert!(start.get_joint_config().contains(&middle.get_joint_config()[0]));
            let stays = |id: &u64| goal.contains(id) || start.voter_ids().all(|voter| voter != *id);
            prop_assert_eq!(end, Membership::new_with_defaults(vec![goal.clone()], (0..256).filter(stays)));
        }
    }
}
