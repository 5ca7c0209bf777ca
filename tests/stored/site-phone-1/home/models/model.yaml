version: 1
input:
  mean: [48.043766]
  std: [0.938283]
  fields: ["pump_flow"]
  layout: nlc
  type: series
  window: {length: 8, hop: 1}
  tensor: entity_state
values:
  - {name: anomaly, above: 1}
