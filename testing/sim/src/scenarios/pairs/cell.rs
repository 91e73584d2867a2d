//! The states, events, sets and clusters that are combined.

use serde_json::Value;
use strum::{EnumIter, IntoEnumIterator as _};

use crate::actors::kubelet::{BROKEN, CRASHING, ImageFault, MISTYPED};
use crate::scenarios::experiment::Experiment;
use crate::scenarios::experiment::Incident::{self, *};
use crate::scenarios::published::{DEFAULT, SURGE, recommended_overrides, set};

/// The `startupDeadlineSeconds` of a set whose new revision hangs on nodes that the old one needs.
pub const STARTUP_DEADLINE: u64 = 720;
/// The seconds to load the model, on any node.
pub const LOAD: u64 = 120;
/// The seconds after which a drained node returns, if it does.
pub const REPAIR: u64 = 60;

/// One combination.
#[derive(Clone, Copy, Debug)]
pub struct Cell {
    pub state: State,
    pub event: Event,
    pub shape: Shape,
    pub is_hash: bool,
    pub annotation: Annotation,
    pub capacity: Capacity,
}

/// The situation of the set before the event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, EnumIter)]
pub enum State {
    AtRest,
    /// The drain of the first node has just begun.
    SurgeEviction,
    /// The first groups of a good rollout are loading.
    Loading,
    /// A good rollout lacks capacity for its first groups.
    Waiting,
    /// Some new groups of a good rollout serve, and some old groups remain.
    HalfDone,
    /// The same, but the event hits a new group instead of the first node of an old one.
    HalfDoneAtNewGroup,
    NewHangs,
    NewCrashes,
    NewUnpullable,
    /// The groups serve, but would crash if they had to start again.
    OldCrashes,
    OldUnpullable,
}

/// The second thing that happens. A fault hits the first group of the first role.
#[derive(Clone, Copy, Debug, PartialEq, Eq, EnumIter)]
pub enum Event {
    Drain,
    DrainForGood,
    LostNode,
    Crash,
    CrashWithStuckPod,
    ScaleUp,
    ScaleDown,
    /// A good image. If the old one no longer starts, this follows a crash.
    Fix,
    Undo,
}

/// The groups of each role. A group has two pods, or with llm-d's limits one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, EnumIter)]
pub enum Shape {
    OneGroup,
    FourGroups,
    OneAndOne,
    OneAndTwo,
    /// Only for a rollout that is half done, in which two new groups depend on one of another role.
    OneAndThree,
    LlmD,
}

/// The annotations of `recommended_overrides`, in its order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, EnumIter)]
pub enum Annotation {
    WithCapacity,
    ForFullClusters,
    None,
}

/// The groups that fit on the free nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, EnumIter)]
pub enum Capacity {
    None,
    OneGroup,
    EachRole,
}

impl State {
    pub fn is_old_broken(self) -> bool {
        matches!(self, Self::OldCrashes | Self::OldUnpullable)
    }

    pub fn is_half_done(self) -> bool {
        matches!(self, Self::HalfDone | Self::HalfDoneAtNewGroup)
    }

    /// Returns the incident that causes the state, and the seconds from it to the event.
    fn cause(self, shape: Shape) -> Option<(Incident, u64)> {
        Some(match self {
            Self::AtRest => return None,
            Self::SurgeEviction => (Drain(0, Some(REPAIR)), LOAD / 4),
            Self::Loading => (Rollout("v2"), LOAD / 4),
            Self::Waiting => (Rollout("v2"), 2 * LOAD),
            Self::HalfDone | Self::HalfDoneAtNewGroup => {
                let loads = if shape == Shape::OneAndTwo { 1 } else { 2 };
                (Rollout("v2"), loads * LOAD + LOAD / 2)
            }
            Self::NewHangs => (Rollout(BROKEN), 2 * LOAD),
            Self::NewCrashes => (Rollout(CRASHING), 2 * LOAD),
            Self::NewUnpullable => (Rollout(MISTYPED), 2 * LOAD),
            Self::OldCrashes => (Image("v1", Some(ImageFault::Crashes)), 1),
            Self::OldUnpullable => (Image("v1", Some(ImageFault::Unpullable)), 1),
        })
    }
}

impl Event {
    fn hits_a_node(self) -> bool {
        !matches!(
            self,
            Self::ScaleUp | Self::ScaleDown | Self::Fix | Self::Undo
        )
    }
}

impl Shape {
    /// Returns the set without any annotation, on a full pool.
    fn set(self) -> Experiment {
        match self {
            Self::OneGroup => set(&[(1, 2, DEFAULT)]),
            Self::FourGroups => set(&[(4, 2, DEFAULT)]),
            Self::OneAndOne => set(&[(1, 2, DEFAULT); 2]),
            Self::OneAndTwo => set(&[(1, 2, DEFAULT), (2, 2, DEFAULT)]),
            Self::OneAndThree => set(&[(1, 2, DEFAULT), (3, 2, DEFAULT)]),
            Self::LlmD => Experiment {
                size: 1,
                ..set(&[(1, 1, DEFAULT), (1, 1, SURGE)])
            },
        }
    }
}

impl Cell {
    /// Lists the cells that have a meaning.
    pub fn all() -> Vec<Self> {
        let mut cells = Vec::new();
        for (shape, is_hash) in Shape::iter().flat_map(|it| [(it, false), (it, true)]) {
            for state in State::iter() {
                for event in Event::iter() {
                    for annotation in Annotation::iter() {
                        cells.extend(Capacity::iter().map(|capacity| Self {
                            state,
                            event,
                            shape,
                            is_hash,
                            annotation,
                            capacity,
                        }));
                    }
                }
            }
        }
        cells.retain(|cell| cell.has_meaning());
        cells
    }

    fn has_meaning(self) -> bool {
        let is_rolling = matches!(self.state.cause(self.shape), Some((Rollout(_), _)));
        if (self.event == Event::Undo && !is_rolling)
            || (self.capacity == Capacity::OneGroup && self.roles() == 1)
            || (self.shape == Shape::OneAndThree && !self.state.is_half_done())
        {
            return false;
        }
        match self.state {
            State::SurgeEviction => self.annotation == Annotation::WithCapacity,
            State::Loading => self.rollout_fits(),
            State::Waiting => !self.rollout_fits(),
            // Without a surge, a role of one group takes its whole old revision down at once.
            State::HalfDone => {
                (self.roles() == 1 || self.annotation == Annotation::WithCapacity)
                    && self.rollout_fits()
                    && self.has_several_steps()
            }
            // Only a surge is certain to put a new group on the free nodes.
            State::HalfDoneAtNewGroup => {
                self.annotation == Annotation::WithCapacity
                    && self.rollout_fits()
                    && self.has_several_steps()
                    && self.event.hits_a_node()
            }
            _ => true,
        }
    }

    /// Returns whether a role has several groups, which a rollout replaces one after the other.
    fn has_several_steps(self) -> bool {
        matches!(
            self.shape,
            Shape::FourGroups | Shape::OneAndTwo | Shape::OneAndThree
        )
    }

    pub fn roles(self) -> u64 {
        match self.shape {
            Shape::OneGroup | Shape::FourGroups => 1,
            Shape::OneAndOne | Shape::OneAndTwo | Shape::OneAndThree | Shape::LlmD => 2,
        }
    }

    /// Returns whether there is free capacity for a new revision, or the limits let it replace the
    /// old revision in place.
    pub fn rollout_fits(self) -> bool {
        self.capacity == Capacity::EachRole
            || (self.annotation != Annotation::WithCapacity && self.shape != Shape::LlmD)
    }

    /// Returns the set and its cluster, without events.
    pub fn set(self) -> Experiment {
        let mut experiment = Experiment {
            is_hash: self.is_hash,
            load_seconds: LOAD,
            warm_load_seconds: LOAD,
            ..self.shape.set()
        };
        experiment.free_pods = match self.capacity {
            Capacity::None => 0,
            Capacity::OneGroup => experiment.size,
            Capacity::EachRole => experiment.size * self.roles() as i64,
        };
        if self.annotation != Annotation::None {
            let text = recommended_overrides(self.annotation as usize);
            // The margins and the length of the run follow from the policies.
            experiment.policies = serde_saphyr::from_str::<Value>(&text).unwrap();
            experiment.overrides = Some(text);
        }
        if self.state == State::NewHangs {
            return experiment.with_startup_deadline(STARTUP_DEADLINE);
        }
        experiment
    }

    pub fn experiment(self) -> Experiment {
        let mut experiment = self.set();
        let mut delay = 10;
        if let Some((cause, seconds)) = self.state.cause(self.shape) {
            experiment.events.push((delay, cause));
            delay = seconds;
        }
        let (leader_node, node) = if self.state == State::HalfDoneAtNewGroup {
            // The first new groups have started on the nodes that were free.
            (experiment.pods() as usize, experiment.pods() as usize)
        } else {
            (0, experiment.size as usize - 1)
        };
        // A second drain needs another node than the first.
        let drained = if self.state == State::SurgeEviction {
            experiment.pods() as usize - 1
        } else {
            node
        };
        experiment.events.extend(match self.event {
            Event::Drain => vec![(delay, Drain(drained, Some(REPAIR)))],
            Event::DrainForGood => vec![(delay, Drain(drained, None))],
            Event::LostNode => vec![(delay, LostNode(node))],
            Event::Crash => vec![(delay, CrashOn(node))],
            Event::CrashWithStuckPod => vec![(delay, Unkillable(node)), (0, CrashOn(leader_node))],
            Event::ScaleUp => vec![(delay, Scale(experiment.replicas[0] + 1))],
            Event::ScaleDown => {
                experiment.replicas[0] = experiment.replicas[0].max(2);
                vec![(delay, Scale(experiment.replicas[0] / 2))]
            }
            Event::Fix if self.state.is_old_broken() => {
                vec![(delay, CrashOn(node)), (2 * LOAD, Rollout("v3"))]
            }
            Event::Fix => vec![(delay, Rollout("v3"))],
            Event::Undo => vec![(delay, Rollout("v1"))],
        });
        experiment
    }
}
