//! Packs a state into 128 bits, and unpacks it.

use super::{Disk, Kind, MACHINES, Machine, Op, Power, State, View};

/// Number of machines that fit. The model of rollouts packs the sixth one itself.
const PACKED: usize = 5;

impl Machine {
    pub fn pack(&self) -> u128 {
        let bits = [
            (self.kind as u128, 4),
            (self.disk as u128 * 3 + self.power as u128, 4),
            (self.view as u128, 2),
            (u128::from(self.generation), 1),
            (u128::from(self.cut_from_seed), 1),
            (u128::from(self.cut_from_peers), 1),
            (u128::from(self.late), 1),
            (u128::from(self.leaving), 1),
            (u128::from(self.asks), 1),
            (u128::from(self.attempts), 2),
        ];
        bits.iter()
            .fold(0, |all, (value, width)| all << width | value)
    }

    pub fn unpack(mut bits: u128) -> Self {
        let mut take = |width: u32| {
            let value = bits & ((1 << width) - 1);
            bits >>= width;
            value as u8
        };
        let attempts = take(2);
        let asks = take(1) == 1;
        let leaving = take(1) == 1;
        let late = take(1) == 1;
        let cut_from_peers = take(1) == 1;
        let cut_from_seed = take(1) == 1;
        let generation = take(1) == 1;
        let view = [View::Down, View::Fresh, View::Steady][usize::from(take(2))];
        let both = usize::from(take(4));
        let disk = [
            Disk::Empty,
            Disk::Current,
            Disk::Old,
            Disk::Unmounted,
            Disk::Damaged,
        ][both / 3];
        let power = [Power::Up, Power::Down, Power::Lost][both % 3];
        let kind = Kind::ALL[usize::from(take(4))];
        Self {
            kind,
            power,
            disk,
            view,
            generation,
            cut_from_seed,
            cut_from_peers,
            late,
            leaving,
            asks,
            attempts,
        }
    }
}

const MACHINE_BITS: u32 = 18;

/// Packs an operation into 9 bits.
pub fn pack_op(op: Option<Op>) -> u128 {
    match op {
        None => 0,
        Some(Op::Add(machine)) => 1 | u128::from(machine) << 3,
        Some(Op::Promote(machine, g)) => 2 | u128::from(machine) << 3 | u128::from(g) << 6,
        Some(Op::Remove(machine, g)) => 3 | u128::from(machine) << 3 | u128::from(g) << 6,
        Some(Op::Move(from, to)) => 4 | u128::from(from) << 3 | u128::from(to) << 6,
        Some(Op::Window(machine)) => 5 | u128::from(machine) << 3,
    }
}

fn unpack_op(bits: u128) -> Option<Op> {
    let machine = (bits >> 3 & 7) as u8;
    let rest = (bits >> 6 & 7) as u8;
    match bits & 7 {
        1 => Some(Op::Add(machine)),
        2 => Some(Op::Promote(machine, rest == 1)),
        3 => Some(Op::Remove(machine, rest == 1)),
        4 => Some(Op::Move(machine, rest)),
        5 => Some(Op::Window(machine)),
        _ => None,
    }
}

impl State {
    pub fn pack(&self) -> u128 {
        let mut bits = 0;
        for machine in &self.machines[..PACKED] {
            bits = bits << MACHINE_BITS | machine.pack();
        }
        let rest = [
            (u128::from(self.leader.unwrap_or(7)), 3),
            (u128::from(self.size / 2), 2),
            (u128::from(self.unsettled), 1),
            (u128::from(self.blind), 1),
            (u128::from(self.in_flight), 1),
            (pack_op(self.pending), 9),
            (pack_op(self.limbo), 9),
            (u128::from(self.fault_since), 1),
            (u128::from(self.overdue), 1),
            (u128::from(self.broken), 1),
            (u128::from(self.faults), 3),
            (u128::from(self.specs), 2),
            (u128::from(self.delays), 1),
            (u128::from(self.count), 3),
        ];
        rest.iter()
            .fold(bits, |all, (value, width)| all << width | value)
    }

    pub fn unpack(mut bits: u128) -> Self {
        let mut take = |width: u32| {
            let value = bits & ((1 << width) - 1);
            bits >>= width;
            value
        };
        let count = take(3) as u8;
        let delays = take(1) as u8;
        let specs = take(2) as u8;
        let faults = take(3) as u8;
        let broken = take(1) == 1;
        let overdue = take(1) == 1;
        let fault_since = take(1) == 1;
        let limbo = unpack_op(take(9));
        let pending = unpack_op(take(9));
        let in_flight = take(1) == 1;
        let blind = take(1) == 1;
        let unsettled = take(1) == 1;
        let size = take(2) as u8 * 2 + 1;
        let leader = Some(take(3) as u8).filter(|leader| *leader != 7);
        let mut machines = [Machine::SPARE; MACHINES];
        for machine in machines[..PACKED].iter_mut().rev() {
            *machine = Machine::unpack(take(MACHINE_BITS));
        }
        Self {
            machines,
            count,
            leader,
            size,
            unsettled,
            blind,
            in_flight,
            pending,
            limbo,
            fault_since,
            overdue,
            broken,
            faults,
            specs,
            delays,
            given_up: None,
        }
    }
}
