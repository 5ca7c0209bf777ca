# PP-OCR text detection (ch_PP-OCRv4_det_infer.onnx). PaddleOCR reads and normalises images in BGR order. Width and height may be
# any multiples of 32.
version: 1
input:
  tensor: x
  encoding: image
  size: [640, 480]
  resize: stretch
  channels: bgr
  mean: [0.485, 0.456, 0.406]
  std: [0.229, 0.224, 0.225]
  layout: nchw
