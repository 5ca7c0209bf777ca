# PP-OCR text-line orientation (ch_ppocr_mobile_v2.0_cls_infer.onnx).
version: 1
input:
  size: [192, 48]
  channels: bgr
  mean: 0.5
  std: 0.5
output:
  steps:
    - topk: {k: 1}
  labels: [upright, upside down]
