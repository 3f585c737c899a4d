//! A message that is parked or replayed has its `expiration` in a header, so that no restore or repair starts it either.

use holdfast_amqp_codec::{FieldValue, Properties, ShortStr};

use crate::codec::Message;

const HEADER: &str = "x-holdfast-parked-expiration";

impl Message {
    #[must_use]
    pub fn with_suspended_expiration(self) -> Self {
        Self { properties: suspended(&self).map_or(self.properties, Properties::into_bytes), ..self }
    }

    #[must_use]
    pub fn with_resumed_expiration(self) -> Self {
        Self { properties: resumed(&self).map_or(self.properties, Properties::into_bytes), ..self }
    }
}

fn suspended(message: &Message) -> Option<Properties> {
    let properties = Properties::parse(message.properties.clone()).ok()?;
    let expiration = FieldValue::LongStr(properties.expiration()?.into_bytes());
    let mut view = properties.view().ok()?;
    view.headers = Some(view.headers.unwrap_or_default().with(HEADER, expiration).ok()?);
    view.expiration = None;
    Some(view.encode())
}

fn resumed(message: &Message) -> Option<Properties> {
    let properties = Properties::parse(message.properties.clone()).ok()?;
    let headers = properties.headers().ok()??;
    let expiration = headers.get(HEADER)?;
    let mut view = properties.view().ok()?;
    view.expiration = Some(ShortStr::truncated(expiration.as_text().filter(|it| it.parse::<u64>().is_ok())?));
    view.headers = Some(headers.without(HEADER)).filter(|rest| !rest.is_empty());
    Some(view.encode())
}
