version: 1
input:
  mean: [500.8345, 4.9911876]
  std: [35.2141, 0.70970273]
  fields: ["power","flow"]
  layout: nlc
  type: series
  window: {length: 8, hop: 1}
values:
  - {name: anomaly, above: 1}
