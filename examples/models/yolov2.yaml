# YOLOv2 (tideline zoo yolov2) with Darknet's preprocessing: letterboxed to 608x608 with grey padding, values in 0..1.
version: 1
input:
  encoding: jpeg
  size: [608, 608]
  resize: letterbox
  pad: 127
  channels: rgb
  layout: nchw
