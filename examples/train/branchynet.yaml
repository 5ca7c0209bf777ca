# BranchyNet's joint loss on Fashion-MNIST; docs/papers/branchynet.md describes it. To run it: examples/run branchynet
version: 1
model: branchy-lenet.onnx
output: prob
exits: [{output: exit1, weight: 1}]
data: {train: idx:../../build/third_party/fashion-mnist/train, test: idx:../../build/third_party/fashion-mnist/t10k,
       mean: 0.286, std: 0.353}
strategy: {name: fedavg, local_epochs: 1, batch: 64}
optimiser: {name: sgd, rate: 0.02, momentum: 0.9, schedule: cosine}
epochs: 8
seed: 1
