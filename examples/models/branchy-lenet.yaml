# B-LeNet (tideline zoo branchy-lenet): 28x28 greyscale images, one early exit. Zoo weights are random, so replace these example
# accuracies with those from `tideline evaluate`. BranchyNet reports 0.9925 on MNIST. Mean and std are Fashion-MNIST's, as in
# examples/train/branchynet.yaml.
version: 1
input:
  encoding: image
  size: [28, 28]
  resize: stretch
  channels: grey
  mean: [0.286]
  std: [0.353]
  layout: nchw
accuracy: 0.9925
exits:
  - {output: exit1, accuracy: 0.99}
