input:
  window: {length: 4, hop: 4}
  fields: [x]
values:
  - {name: mean, above: 100}
