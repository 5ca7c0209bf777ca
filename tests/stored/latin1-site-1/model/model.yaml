version: 1
input:
  mean: [20.006]
  std: [0.71107703]
  fields: ["Wärme"]
  layout: nlc
  type: series
  window: {length: 8, hop: 1}
values:
  - {name: anomaly, above: 1}
