# PP-OCR text detection (ch_PP-OCRv4_det_infer.onnx): the boxes of the lines of text.
version: 1
input:
  tensor: x
  encoding: image
  orientation: exif
  size: [320, 192]
  resize: stretch
  channels: bgr
  mean: [0.485, 0.456, 0.406]
  std: [0.229, 0.224, 0.225]
  layout: nchw
output:
  steps:
    - text_boxes: {value: 0.5, score: 0.5, unclip: 1.5}
