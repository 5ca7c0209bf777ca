# B-AlexNet (tideline zoo branchy-alexnet): 32x32 colour images, two early exits. Zoo weights are random, so replace these example
# accuracies with your model's. BranchyNet reports 0.7838 for its AlexNet on CIFAR-10.
version: 1
input:
  encoding: image
  size: [32, 32]
  resize: crop
  channels: rgb
  mean: [0.491, 0.482, 0.447]
  std: [0.247, 0.243, 0.262]
  layout: nchw
accuracy: 0.784
exits:
  - {output: exit1, accuracy: 0.71}
  - {output: exit2, accuracy: 0.75}
