//! The scenes of the page, and the faults in each.

use lambda_idempotency_testing::Fault;
use serde::Serialize;

use super::designs::Design;
use super::record::Trouble;

#[derive(Serialize)]
pub(super) struct Scene {
    id: &'static str,
    name: &'static str,
    /// The name of the lane with the money.
    lane: &'static str,
    /// The place and the kind of the fault that it shows first.
    opening: (&'static str, Kind),
    /// The start of the footer.
    note: &'static str,
    #[serde(skip)]
    pub(super) designs: [Design; 3],
    #[serde(skip)]
    pub(super) places: &'static [Place],
}

/// A height in the diagrams, at which a design can send a request.
pub(super) struct Place {
    pub(super) id: &'static str,
    name: &'static str,
}

const fn place(id: &'static str, name: &'static str) -> Place {
    Place { id, name }
}

pub(super) static SCENES: [Scene; 2] = [
    Scene {
        id: "table",
        name: "Balance in your table",
        lane: "Balance",
        opening: ("first-write", Kind::CrashAfter),
        note: "The same height is the same fault: one at either write hits the whole transaction.",
        designs: [Design::MarkFirst, Design::ChargeFirst, Design::Transaction],
        places: &[
            place("check", "the check"),
            place("first-write", "the first write"),
            place("second-write", "the second write"),
        ],
    },
    Scene {
        id: "provider",
        name: "Card at a provider",
        lane: "Card",
        opening: ("mark", Kind::CrashBefore),
        note: "The provider charges once per idempotency key. A step is a call with such a key whose result the crate keeps. \
            The same height is the same fault: a crash or stall counts even where a column sends nothing.",
        designs: [Design::PlainCall, Design::CallWithKey, Design::Step],
        places: &[
            place("check", "the check"),
            place("name", "naming the call"),
            place("charge", "the charge"),
            place("keep", "keeping the result"),
            place("mark", "marking it done"),
        ],
    },
];

/// A fault at a place.
#[derive(Serialize)]
pub(super) struct Break {
    place: &'static str,
    kind: Kind,
    /// The headline. Asterisks enclose its emphasis.
    pub(super) question: String,
}

#[derive(Clone, Copy, Serialize)]
#[serde(rename_all = "kebab-case")]
enum Kind {
    Twice,
    CrashBefore,
    CrashAfter,
    ReplyLost,
    Overtaken,
    AckLost,
}

impl Scene {
    /// Returns the faults, from top to bottom.
    pub(super) fn faults(&self) -> Vec<Break> {
        let kinds = [
            Kind::CrashBefore,
            Kind::CrashAfter,
            Kind::ReplyLost,
            Kind::Overtaken,
        ];
        let mut faults = vec![place("message", "the message").broken(Kind::Twice)];
        for place in self.places {
            faults.extend(kinds.map(|kind| place.broken(kind)));
        }
        faults.push(place("ack", "the ack").broken(Kind::AckLost));
        faults
    }

    /// Returns the form that a fault takes in a design.
    pub(super) fn trouble(&self, fault: &Break, design: Design) -> Trouble {
        let above = self
            .places
            .iter()
            .take_while(|place| place.id != fault.place);
        let from_here = &design.requests()[above.count()..];
        let sends_here = matches!(from_here, [Some(_), ..]);
        match (fault.kind, from_here.iter().find_map(|number| *number)) {
            (Kind::Twice, _) => Trouble::Twice,
            (Kind::AckLost, _) => Trouble::AckLost,
            (Kind::CrashAfter, Some(next)) if sends_here => Trouble::At(next, Fault::CrashAfter),
            (Kind::ReplyLost, Some(next)) if sends_here => Trouble::At(next, Fault::LostReply),
            (Kind::CrashBefore | Kind::CrashAfter, Some(next)) => {
                Trouble::At(next, Fault::CrashBefore)
            }
            (Kind::Overtaken, Some(next)) => Trouble::At(next, Fault::Stall),
            _ => Trouble::None,
        }
    }
}

impl Place {
    fn broken(&self, kind: Kind) -> Break {
        let name = self.name;
        let event = match kind {
            Kind::Twice => format!("{name} is *delivered twice* at the same time"),
            Kind::CrashAfter if self.id == "first-write" => {
                "the function *crashes* between the two writes".to_owned()
            }
            Kind::CrashBefore => format!("the function *crashes* before {name}"),
            Kind::CrashAfter => format!("the function *crashes* after {name}"),
            Kind::ReplyLost => format!("the *reply* to {name} *is lost*"),
            Kind::Overtaken => format!("the function *is overtaken* before {name}"),
            Kind::AckLost => format!("{name} *is lost*"),
        };
        Break {
            place: self.id,
            kind,
            question: format!("What if {event}?"),
        }
    }
}
