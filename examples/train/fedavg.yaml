# Federated averaging on Fashion-MNIST; docs/formats/job.md lists the keys. To run it: examples/run fedavg
version: 1
model: lenet5.onnx
loss: cross-entropy
data: {train: idx:../../build/third_party/fashion-mnist/train, test: idx:../../build/third_party/fashion-mnist/t10k,
       mean: 0.286, std: 0.353, divide: {rule: shards, per_worker: 2, seed: 7}}
workers: 10
processes: 2
strategy: {name: fedavg, fraction: 0.5, local_epochs: 1, batch: 10}
optimiser: {name: sgd, rate: 0.05}
rounds: 20
seed: 1
checkpoint: {folder: fedavg-checkpoint}
