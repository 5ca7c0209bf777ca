# AlexNet (tideline zoo alexnet) as released with Caffe (bvlc_alexnet): BGR in 0..255 minus the ImageNet mean. Caffe subtracts a
# mean image; these are its channel means.
version: 1
input:
  encoding: jpeg
  size: [224, 224]
  resize: crop
  channels: bgr
  mean: [0.407871, 0.457525, 0.481094]  # 104.007, 116.669, 122.679 of 255
  std: [0.00392157, 0.00392157, 0.00392157]  # 1 / 255: values stay in 0..255
  layout: nchw
