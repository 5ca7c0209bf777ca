version: 1
input:
  mean: [48.043766, 19.999]
  std: [0.938283, 0.20410052]
  fields: ["flow","heat"]
  layout: nlc
  type: series
  window: {length: 8, hop: 1}
values:
  - {name: anomaly, above: 1}
