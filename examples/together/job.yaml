# Trains each camera's own output, the exits `local` and `edge`, and `cloud` jointly, all with weight 1. During training the model
# drops each camera from a quarter of the samples (docs/guides/parallel.md).
#   examples/run together
version: 1
model: ddnn.onnx
output: cloud
exits:
  - {output: edge}
  - {output: local}
  - {output: device1}
  - {output: device2}
  - {output: device3}
  - {output: device4}
  - {output: device5}
  - {output: device6}
data: {train: npy:data/train, test: npy:data/test, mean: 0.286, std: 0.353}
strategy: {name: local-sgd, local_steps: 40, batch: 32}
optimiser: {name: sgd, rate: 0.02, momentum: 0.9, schedule: cosine}
epochs: 8
evaluate: {every: 16}
seed: 1
deadlines: {patience: 60min}
