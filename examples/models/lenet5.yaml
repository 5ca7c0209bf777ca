# LeNet-5 (tideline zoo lenet5): 32x32 greyscale. LeCun et al. (1998, section II.B) map the background to -0.1 and the ink to
# 1.175, for a mean of about 0 and a variance of about 1. These values are for MNIST, where ink is white.
version: 1
input:
  encoding: image
  size: [32, 32]
  resize: stretch
  channels: grey
  mean: [0.0784314]
  std: [0.784314]
  layout: nchw
