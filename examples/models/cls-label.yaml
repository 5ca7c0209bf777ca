# PP-OCR text-line orientation (ch_ppocr_mobile_v2.0_cls_infer.onnx) with postprocessing: upright or upside down, and the
# confidence. The model already ends with a softmax.
version: 1
input:
  tensor: x
  encoding: image
  size: [192, 48]
  resize: stretch
  channels: bgr
  mean: [0.5, 0.5, 0.5]
  std: [0.5, 0.5, 0.5]
  layout: nchw
output:
  steps:
    - topk: {k: 2}
  labels: [upright, upside down]
