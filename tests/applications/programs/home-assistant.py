# /// application
# conda = ["python=3.14", "pip"]
# pip = ["homeassistant==2026.11.0", "paho-mqtt==2.1.0", "aiohasupervisor==0.8.1"]
# run = 'touch configuration.yaml; exec python "$PROGRAM"'
# input = "retained"
# queue = "amq.mqtt.retained"
# first_orders = 1104
# ///
"""The core and its MQTT integration. It discovers a sensor for each order, and subscribes for each sensor."""

import asyncio
import json
import logging
import os

from homeassistant import bootstrap, config_entries, core, loader
from homeassistant.components import mqtt

SENSORS = 1250


@core.callback
def record(event: core.Event) -> None:
    if (state := event.data["new_state"]) and state.state.startswith("{"):
        with open("results", "a") as results:
            print(state.state, file=results)


async def main() -> None:
    hass = core.HomeAssistant(os.getcwd())
    hass.config.skip_pip = True
    # No web server is needed.
    hass.config.components.update({"http", "file_upload"})
    loader.async_setup(hass)
    hass.config_entries = config_entries.ConfigEntries(hass, {})
    await bootstrap.async_load_base_functionality(hass)
    hass.bus.async_listen("state_changed", record)
    if entries := hass.config_entries.async_entries("mqtt"):
        await hass.config_entries.async_setup(entries[0].entry_id)
    else:
        form = await hass.config_entries.flow.async_init("mqtt", context={"source": "user"})
        broker = {"broker": "127.0.0.1", "port": int(os.environ["MQTT_PORT"]), "other_settings": {"set_client_cert": False, "set_ca_cert": "off"}}
        done = await hass.config_entries.flow.async_configure(form["flow_id"], broker)
        assert done["type"] == "create_entry", done
        await mqtt.async_wait_for_mqtt_client(hass)
        for n in range(SENSORS):
            sensor = {"name": f"order {n}", "unique_id": f"order-{n}", "state_topic": f"orders/{n}"}
            await mqtt.async_publish(hass, f"homeassistant/sensor/order-{n}/config", json.dumps(sensor), retain=True)
    await hass.async_run()


logging.basicConfig(level=logging.INFO)
asyncio.run(main())
