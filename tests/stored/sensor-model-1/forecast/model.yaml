version: 1
input:
  mean: [500.12808, 4.9847794]
  std: [35.366283, 0.70677745]
  fields: ["power","flow"]
  layout: "nlc"
  type: "series"
  window: {length: 8, hop: 1}
values:
  - {name: "power_forecast", index: 1, above: 560, below: 440}
