//! The steps that can leave a member without a working pod. Each has to pass the cluster controller's preflight.

/// Has the member's number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Disruption {
    /// The member gets another template, and loses its pod if it has one.
    Update(u32),
    /// The member loses its pod, and keeps its template.
    Restart(u32),
    /// The member's pod gets other resources in place.
    Resize(u32),
    /// A new member gets a template that no member has run yet.
    Create(u32),
}

impl Disruption {
    pub fn member(self) -> u32 {
        let (Self::Update(member) | Self::Restart(member) | Self::Resize(member) | Self::Create(member)) = self;
        member
    }
}
