version: 1
input:
  mean: [0.010599999]
  std: [0.7072535]
  fields: ["flow"]
  layout: nlc
  type: series
  window: {length: 8, hop: 1}
values:
  - {name: anomaly, above: 1}
