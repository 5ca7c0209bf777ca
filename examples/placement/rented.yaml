# Two monitors on city.yaml. Cores are cheapest at the hub, but one machine in a street cabinet costs less in all.
version: 1
operators:
  - {name: sensor1, node: cam1}
  - {name: sensor2, node: cam3}
  - {name: monitor1, cores: 0.2, tier: edge}
  - {name: monitor2, cores: 0.2, tier: edge}
streams:
  - {from: sensor1, to: monitor1, rate: 100kbit/s}
  - {from: sensor2, to: monitor2, rate: 100kbit/s}
fixed_prices: {north: 0.2, centre: 0.1, south: 0.2, hub: 0.5}
objective: cost
