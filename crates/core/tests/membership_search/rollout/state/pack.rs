//! Packs a state into three integers, and unpacks it: the state of the model of members, the machines, and the rest.

use seedbed::crd::RolloutStep;

use super::{
    Act, Approval, Change, Goal, Late, MACHINES, Machine, Plan, Record, Request, Trouble, Work,
    World,
};
use crate::state::{Machine as Member, State};

pub type Key = (u128, u128, u64);

const STEPS: [RolloutStep; 6] = [
    RolloutStep::Pull,
    RolloutStep::Restart,
    RolloutStep::Kubelet,
    RolloutStep::Release,
    RolloutStep::GiveUp,
    RolloutStep::Replace,
];
/// Bits of a machine in the model of members.
const MEMBER_BITS: u32 = 18;
/// No machine.
const NOBODY: u8 = 7;

/// A queue of packed values: the first one in is the first one out.
#[derive(Default)]
struct Bits {
    all: u128,
    used: u32,
}

impl Bits {
    fn put(&mut self, value: impl Into<u128>, width: u32) {
        self.all |= value.into() << self.used;
        self.used += width;
    }

    fn take(&mut self, width: u32) -> u8 {
        let value = self.all & ((1 << width) - 1);
        self.all >>= width;
        value as u8
    }

    fn flag(&mut self) -> bool {
        self.take(1) == 1
    }

    fn machine(&mut self) -> Option<u8> {
        Some(self.take(3)).filter(|machine| *machine != NOBODY)
    }
}

impl Machine {
    fn pack(&self, bits: &mut Bits) {
        bits.put(self.pods, 2);
        bits.put(self.kubelet, 2);
        bits.put(self.trouble as u8, 3);
        bits.put(self.request as u8, 2);
        bits.put(self.change.work as u8, 3);
        bits.put(self.change.is_recorded, 1);
        bits.put(self.change.of_kubelet, 1);
        bits.put(self.change.with_pods, 1);
        bits.put(self.change.revision, 2);
    }

    fn unpack(bits: &mut Bits) -> Self {
        const TROUBLES: [Trouble; 5] = [
            Trouble::None,
            Trouble::Silent,
            Trouble::Edited,
            Trouble::Full,
            Trouble::Unready,
        ];
        const REQUESTS: [Request; 3] = [Request::None, Request::Recorded, Request::Earlier];
        const WORKS: [Work; 5] = [
            Work::None,
            Work::Given,
            Work::Away,
            Work::Done,
            Work::Failed,
        ];
        Self {
            pods: bits.take(2),
            kubelet: bits.take(2),
            trouble: TROUBLES[usize::from(bits.take(3))],
            request: REQUESTS[usize::from(bits.take(2))],
            change: Change {
                work: WORKS[usize::from(bits.take(3))],
                is_recorded: bits.flag(),
                of_kubelet: bits.flag(),
                with_pods: bits.flag(),
                revision: bits.take(2),
            },
        }
    }
}

impl Record {
    fn pack(&self, bits: &mut Bits) {
        bits.put(self.plan.is_some(), 1);
        if let Some(plan) = &self.plan {
            bits.put(plan.is_in_place, 1);
            for revision in plan.machines {
                bits.put(revision, 2);
            }
            bits.put(plan.taken_back.unwrap_or(NOBODY), 3);
            bits.put(plan.has_failed, 1);
            bits.put(plan.without_spare, 1);
        }
        let step = STEPS.iter().position(|step| Some(*step) == self.step);
        bits.put(self.machine.unwrap_or(NOBODY), 3);
        bits.put(step.map_or(7, |step| step as u8), 3);
        bits.put(self.has_reason, 1);
        bits.put(self.settled, 3);
    }

    fn unpack(bits: &mut Bits) -> Self {
        let plan = bits.flag().then(|| Plan {
            is_in_place: bits.flag(),
            machines: [(); MACHINES].map(|()| bits.take(2)),
            taken_back: bits.machine(),
            has_failed: bits.flag(),
            without_spare: bits.flag(),
        });
        Self {
            plan,
            machine: bits.machine(),
            step: STEPS.get(usize::from(bits.take(3))).copied(),
            has_reason: bits.flag(),
            settled: bits.take(3),
        }
    }
}

impl Late {
    fn pack(&self, bits: &mut Bits) {
        let kind: u8 = match self.act {
            Act::Release(_) => 0,
            Act::AskForWindow(_) => 1,
            Act::Restart(_) => 2,
            Act::CloseWindow(_) => 3,
        };
        bits.put(kind, 2);
        bits.put(self.act.machine(), 3);
        bits.put(self.is_recorded, 1);
        bits.put(self.of_kubelet, 1);
        bits.put(self.revision, 2);
    }

    fn unpack(bits: &mut Bits) -> Self {
        let kind = [
            Act::Release,
            Act::AskForWindow,
            Act::Restart,
            Act::CloseWindow,
        ][usize::from(bits.take(2))];
        Self {
            act: kind(bits.take(3)),
            is_recorded: bits.flag(),
            of_kubelet: bits.flag(),
            revision: bits.take(2),
        }
    }
}

impl World {
    pub fn pack(&self) -> Key {
        let mut machines = Bits::default();
        let last = &self.cluster.machines[MACHINES - 1];
        machines.put(last.pack(), MEMBER_BITS);
        for machine in &self.machines {
            machine.pack(&mut machines);
        }
        let mut rest = Bits::default();
        rest.put(self.age, 2);
        rest.put(self.approval as u8, 2);
        rest.put(self.wanted, 2);
        rest.put(self.is_in_place, 1);
        rest.put(self.goal as u8, 2);
        rest.put(self.has_recorded_window, 1);
        rest.put(self.failed, 2);
        rest.put(self.is_broken, 1);
        rest.put(self.is_withdrawn, 1);
        rest.put(self.specs, 2);
        rest.put(self.deeds, 2);
        self.record.pack(&mut rest);
        rest.put(self.late.is_some(), 1);
        if let Some(late) = &self.late {
            late.pack(&mut rest);
        }
        (self.cluster.pack(), machines.all, rest.all as u64)
    }

    pub fn unpack((cluster, machines, rest): Key) -> Self {
        const APPROVALS: [Approval; 4] = [
            Approval::None,
            Approval::Given,
            Approval::GivenWithoutSpare,
            Approval::Earlier,
        ];
        let with = |all| Bits { all, used: 0 };
        let (mut machines, mut rest) = (with(machines), with(u128::from(rest)));
        let mut cluster = State::unpack(cluster);
        cluster.machines[MACHINES - 1] = Member::unpack(machines.all);
        machines.all >>= MEMBER_BITS;
        let mut world = Self {
            cluster,
            machines: [(); MACHINES].map(|()| Machine::unpack(&mut machines)),
            age: rest.take(2),
            approval: APPROVALS[usize::from(rest.take(2))],
            wanted: rest.take(2),
            is_in_place: rest.flag(),
            goal: [Goal::Files, Goal::Minor, Goal::Reboot][usize::from(rest.take(2))],
            has_recorded_window: rest.flag(),
            failed: rest.take(2),
            is_broken: rest.flag(),
            is_withdrawn: rest.flag(),
            specs: rest.take(2),
            deeds: rest.take(2),
            record: Record::unpack(&mut rest),
            late: rest.flag().then(|| Late::unpack(&mut rest)),
        };
        world.cluster.given_up = world.given_up();
        world
    }
}
