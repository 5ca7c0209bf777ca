# A classifier of Fashion-MNIST for the guides to noise and private inference. To run it: examples/run lenet
version: 1
model: lenet5-caffe.onnx
data: {train: idx:../../build/third_party/fashion-mnist/train, test: idx:../../build/third_party/fashion-mnist/t10k,
       mean: 0.286, std: 0.353}
strategy: {name: single}
optimiser: {name: adam, rate: 0.002, schedule: cosine}
rounds: 1000
evaluate: {every: 1000}
seed: 1
