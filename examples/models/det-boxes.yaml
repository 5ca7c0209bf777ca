# PP-OCR text detection (ch_PP-OCRv4_det_infer.onnx) with postprocessing: text boxes instead of a 1.23 MB probability map. The
# image keeps its aspect ratio, with sides rounded to multiples of 32. The settings are PaddleOCR's defaults.
version: 1
input:
  tensor: x
  encoding: image
  orientation: exif
  size: {shortest: 480, multiple: 32, longest: 1920}
  resize: stretch
  channels: bgr
  mean: [0.485, 0.456, 0.406]
  std: [0.229, 0.224, 0.225]
  layout: nchw
output:
  steps:
    - text_boxes: {value: 0.3, score: 0.6, unclip: 1.5}
