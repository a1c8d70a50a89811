//! What must hold, one file each. A violation has one of these codes:
//!
//! | code | what must hold |
//! |---|---|
//! | **ownership** | |
//! | `I1`, `I2` | only one valid term of a name at any true instant; the store grants nothing while another term is valid |
//! | `I37` | nobody gets a lease while its old owner's work is still waited for |
//! | `I4`, `I13` | tokens rise from term to term; no session id is used twice |
//! | `I6` | a term that has read invalid never reads valid again |
//! | `I50` | a resource that checks tokens accepts the valid owner |
//! | **session** | |
//! | `I7`, `I8` | the deadline follows the formula; the session ends when it passes |
//! | `I18`, `I21`, `I51` | the session's state and period are right; it reports a shortened lease, and tokens that went back |
//! | `I19`, `I22` | one keep-alive at a time, in time, with the right limit; no call in an old session |
//! | **elections** | |
//! | `I24`, `I25`, `I44`, `I55` | one attempt at a time; only valid grants are adopted; no attempt in a cooldown, nor too many after notifications |
//! | `I27`, `I29`, `I36` | each lease that nobody uses is released, after the term's end and after its work |
//! | `I30`, `I31`, `I33`, `I40`, `I42`, `I43` | each term ends once, for the right reason; listeners hear of it in pairs, and of nothing after a stop |
//! | `I35`, `I57` | a name is started once; ended elections and calls leave nothing behind |
//! | `I46`, `I53` | a schedule's runs never overlap, and follow at most once or at least once; none is claimed during a pause, or made up after it |
//! | `I52` | partitions are shared evenly, and no member moves them by a view in which it is missing |
//! | **store** | |
//! | `I3`, `I5`, `I14`, `I15`, `I17`, `I23`, `I28`, `C1` to `C14`, `C17` | the reference store answers like a second, plain model of a store. The clauses `C..` are in the crate documentation of `simba-backend` |
//! | **recovery** | |
//! | `L1`, `L3`, `L4`, `L13` | after the faults every healthy node has a session and every name one leader; no record is orphaned |
//! | `L5`, `L6`, `L10`, `L12` | wake-ups and attempts come in time; every stop completes; no endless loop |
//! | `L14` | a read of owners replaces an attempt only for three minutes, and only while the known term lasts |
//! | `L7`, `L8` | without faults nobody loses a term; a connection that falls silent makes no renewal fail |

pub(crate) mod effects;
pub(crate) mod exclusive;
pub(crate) mod fencing;
pub(crate) mod latch;
pub(crate) mod pairing;
pub(crate) mod runs;
pub(crate) mod session;
pub(crate) mod store;
pub(crate) mod tokens;

/// What is broken: the number of the invariant, and how.
pub(crate) type Broken = (&'static str, String);
