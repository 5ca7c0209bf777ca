version: 1
input:
  mean: [499.76852, 4.9867873]
  std: [35.32066, 0.7077257]
  fields: ["power","flow"]
  layout: "nlc"
  type: "series"
  window: {length: 8, hop: 1}
values:
  - {name: anomaly, above: 0.00142683}
