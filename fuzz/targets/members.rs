//! Answers of etcd members: metrics, alarms, snapshots and statuses. Whatever they say, the planner takes no step that the
//! rules forbid.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use arbitrary::{Result, Unstructured};
use jiff::Timestamp;
use seedbed::domain::{ClusterId, MemberId};
use seedbed::etcd::{Verifier, alarm, connected, leads};
use seedbed::membership::{
    Answer, Candidate, Goal, History, ListedMember, MemberView, MemberViews, Operation, ProbeRound,
    Recorded, RecordedMember, Step, check, evidence, plan,
};

fn verified(data: &[u8], part: usize) -> std::result::Result<String, String> {
    let mut verifier = Verifier::default();
    data.chunks(part).for_each(|part| verifier.update(part));
    let verified = verifier.finish().map_err(|fault| fault.to_string())?;
    assert_eq!(verified.size_bytes + 32, data.len() as u64);
    Ok(verified.sha256)
}

fn url(member: u64) -> String {
    format!("https://198.18.0.{member}:2380")
}

fn id(input: &mut Unstructured<'_>) -> Result<MemberId> {
    let known = input.ratio(7, 8)?;
    Ok(MemberId(if known {
        input.int_in_range(0..=5)?
    } else {
        input.arbitrary()?
    }))
}

fn listed(input: &mut Unstructured<'_>) -> Result<ListedMember> {
    let id = id(input)?;
    let urls = |input: &mut Unstructured<'_>| -> Result<Vec<String>> {
        (0..input.int_in_range(0..=2)?)
            .map(|_| Ok(url(input.int_in_range(1..=5)?)))
            .collect()
    };
    Ok(ListedMember {
        id,
        name: if input.ratio(7, 8)? {
            format!("cp-{}", id.0)
        } else {
            input.arbitrary::<&str>()?.to_owned()
        },
        peer_urls: if input.ratio(7, 8)? {
            vec![url(id.0)]
        } else {
            urls(input)?
        },
        client_urls: urls(input)?,
        is_learner: input.ratio(1, 4)?,
    })
}

fn answer(input: &mut Unstructured<'_>, member: u64) -> Result<Answer> {
    let whole = input.ratio(7, 8)?;
    let index = |input: &mut Unstructured<'_>| -> Result<u64> {
        Ok(if input.ratio(7, 8)? {
            u64::from(input.arbitrary::<u8>()?)
        } else {
            input.arbitrary()?
        })
    };
    let members = (0..input.int_in_range(0..=5)?)
        .map(|_| listed(input))
        .collect::<Result<_>>()?;
    let errors = (0..input.int_in_range(0..=2)?)
        .filter_map(|_| input.arbitrary::<&str>().map(alarm).transpose())
        .collect::<Result<_>>()?;
    Ok(Answer {
        cluster_id: ClusterId(if input.ratio(15, 16)? {
            0xc1
        } else {
            input.arbitrary()?
        }),
        member_id: if input.ratio(15, 16)? {
            MemberId(member)
        } else {
            id(input)?
        },
        leader: input.ratio(7, 8)?.then(|| id(input)).transpose()?,
        raft_term: index(input)?,
        raft_index: index(input)?,
        raft_applied_index: index(input)?,
        db_size_bytes: input.arbitrary()?,
        version: input.arbitrary::<&str>()?.to_owned(),
        is_learner: input.ratio(1, 8)?,
        errors,
        members: if whole {
            Ok(members)
        } else {
            Err("no".to_owned())
        },
        revision: input.arbitrary()?,
    })
}

fn views(input: &mut Unstructured<'_>) -> Result<MemberViews> {
    let view = |member| {
        Ok(MemberView {
            name: format!("cp-{member}"),
            machine: format!("cp-{member}"),
            peer_url: url(member),
            answer: if input.ratio(3, 4)? {
                Ok(answer(input, member)?)
            } else {
                Err("silent".to_owned())
            },
        })
    };
    let members = (1..=3).map(view).collect::<Result<_>>()?;
    Ok(MemberViews { members })
}

fn goal(input: &mut Unstructured<'_>) -> Result<Goal> {
    let candidate = |member| {
        let mut candidate = Candidate {
            name: format!("cp-{member}"),
            peer_url: url(member),
            attempts: input.arbitrary()?,
            ..Candidate::default()
        };
        candidate.marks.reimaged = input.ratio(1, 16)?;
        candidate.marks.lost = input.ratio(1, 16)?.then(|| "lost".to_owned());
        candidate.marks.release_requested = input.ratio(1, 16)?.then(|| "away".to_owned());
        candidate.marks.window_requested = input.ratio(1, 16)?.then(|| "kernel".to_owned());
        Ok(candidate)
    };
    let machines = (1..=5).map(candidate).collect::<Result<_>>()?;
    Ok(Goal {
        size: usize::from(input.arbitrary::<u8>()? % 8),
        machines,
        remove_lost: input.arbitrary()?,
        drains: None,
    })
}

fn recorded() -> Recorded {
    let member = |member| RecordedMember {
        machine: format!("cp-{member}"),
        name: format!("cp-{member}"),
        peer_url: url(member),
        id: Some(MemberId(member)),
        guarded: true,
        ..RecordedMember::default()
    };
    Recorded {
        cluster_id: Some(ClusterId(0xc1)),
        members: (1..=3).map(member).collect(),
        ..Recorded::default()
    }
}

fn pending(input: &mut Unstructured<'_>) -> Result<Option<Operation>> {
    if input.ratio(3, 4)? {
        return Ok(None);
    }
    let (id, machine) = (id(input)?, "cp-4".to_owned());
    let step = match input.int_in_range(0..=4)? {
        0 => Step::Promote { id, machine },
        1 => Step::MoveLeader {
            from: MemberId(1),
            to: id,
        },
        2 => Step::Remove {
            id,
            machine: Some(machine),
            why: String::new(),
        },
        3 => Step::Window {
            id,
            machine: "cp-2".to_owned(),
            why: "kernel".to_owned(),
        },
        _ => Step::AddLearner {
            machine,
            name: "cp-4_1".to_owned(),
            peer_url: url(4),
        },
    };
    Ok(Some(Operation { step }))
}

/// Runs several rounds of probes, any number of seconds apart.
fn rounds(input: &mut Unstructured<'_>) -> Result<()> {
    let ledger = recorded();
    let pending = pending(input)?;
    let mut history = History::default();
    let mut now = Timestamp::from_second(1_800_000_000).expect("a time");
    for _ in 0..input.int_in_range(1..=6)? {
        let passed = u64::from(input.arbitrary::<u16>()?);
        now = now.checked_add(Duration::from_secs(passed)).unwrap_or(now);
        let views = views(input)?;
        let sees: BTreeMap<MemberId, BTreeSet<MemberId>> = BTreeMap::new();
        let machines: BTreeMap<String, bool> = BTreeMap::new();
        let round = ProbeRound {
            asked_at: now,
            now,
            goal: goal(input)?,
            ledger: &ledger,
            pending: pending.as_ref(),
            called_at: None,
            views: &views,
            machines: &machines,
            sees: &sees,
            loss_timeout: Duration::from_secs(300),
            snapshot_verified_at: None,
            accepted_rollback: None,
        };
        let mut again = history.clone();
        let facts = evidence(&round, &mut history);
        assert_eq!(facts, evidence(&round, &mut again), "not deterministic");
        let decision = plan(&facts);
        assert_eq!(decision, plan(&facts));
        if let Some(step) = &decision.step {
            assert!(facts.frozen.is_none() && facts.has_quorum(), "{step}");
            assert_eq!(check(step, &facts), Ok(()), "{step}");
        }
    }
    Ok(())
}

pub fn run(data: &[u8]) {
    let text = String::from_utf8_lossy(data);
    let _ = (connected(&text), leads(&text));
    if let Some(alarm) = alarm(&text) {
        assert!(!alarm.text.is_empty() && alarm.member != Some(MemberId(0)));
        assert!(alarm.text.chars().count() <= 1_024 && !alarm.text.chars().any(char::is_control));
    }
    assert_eq!(verified(data, 4_096), verified(data, 7));
    let _ = rounds(&mut Unstructured::new(data));
}
