# PP-OCR text detection (ch_PP-OCRv4_det_infer.onnx) for photographed pages with closely spaced lines. Unlike det-boxes.yaml, it
# keeps the image size (rounded to multiples of 32) and uses a pixel threshold of 0.5, so that lines do not merge.
version: 1
input:
  tensor: x
  encoding: image
  orientation: exif
  size: {shortest: 192, multiple: 32, longest: 1920}
  resize: stretch
  channels: bgr
  mean: [0.485, 0.456, 0.406]
  std: [0.229, 0.224, 0.225]
  layout: nchw
output:
  steps:
    - text_boxes: {value: 0.5, score: 0.5, unclip: 1.5}
