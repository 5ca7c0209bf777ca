"""Runs Home Assistant's core with its MQTT integration, for home_assistant_test.py: home_assistant_core.py FOLDER BROKER.

FOLDER has configuration.yaml, and keeps the registries. Each new state and each notification is printed as a line of JSON.
This uses internal interfaces, because the program `hass` also needs the front end and installs packages as it starts.
"""
import asyncio
import json
import logging
import sys

from homeassistant import auth, bootstrap, config, config_entries, core, core_config, loader
from homeassistant.helpers import device_registry, entity_registry
from homeassistant.setup import async_setup_component


def report(**fields):
    print(json.dumps(fields), flush=True)


async def add_broker(hass, broker):
    """As a user does in the dialog of the integration."""
    form = await hass.config_entries.flow.async_init("mqtt", context={"source": "user"})
    await hass.config_entries.flow.async_configure(form["flow_id"], {"next_step_id": "broker"})
    entries = {"broker": broker, "other_settings": {"set_client_cert": False, "set_ca_cert": "off"}}
    result = await hass.config_entries.flow.async_configure(form["flow_id"], entries)
    if result["type"] != "create_entry":
        sys.exit(f"the broker was not accepted: {result}")


async def main(folder, broker):
    hass = core.HomeAssistant(folder)
    hass.config.skip_pip = True
    loader.async_setup(hass)
    settings = await config.async_hass_config_yaml(hass)
    hass.config_entries = config_entries.ConfigEntries(hass, settings)
    await bootstrap.async_load_base_functionality(hass)
    hass.auth = await auth.auth_manager_from_config(hass, [], [])
    await core_config.async_process_ha_core_config(hass, {})

    @core.callback
    def on_change(event):
        name, state = event.data["entity_id"], event.data["new_state"]
        entry = entity_registry.async_get(hass).async_get(name)
        if state and entry and entry.device_id:
            device = device_registry.async_get(hass).async_get(entry.device_id)
            report(entity=name, name=entry.original_name, device=device.name, model=device.model, state=state.state,
                   picture=state.attributes.get("entity_picture"))

    hass.bus.async_listen("state_changed", on_change)
    hass.services.async_register("notify", "notify", lambda call: report(notification=call.data["message"]))
    for component in ("homeassistant", "http", "mqtt"):
        if not await async_setup_component(hass, component, settings):
            sys.exit(f"cannot set up {component}")
    if not hass.config_entries.async_entries("mqtt"):
        await add_broker(hass, broker)
    if not await async_setup_component(hass, "automation", settings):
        sys.exit("cannot set up automation")
    await hass.async_start()
    await hass.async_block_till_done()
    report(ready=True)
    await asyncio.Event().wait()


if __name__ == "__main__":
    logging.basicConfig(level=logging.WARNING)
    asyncio.run(main(*sys.argv[1:]))
