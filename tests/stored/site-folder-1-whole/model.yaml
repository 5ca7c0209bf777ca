# yolov8n.onnx: a detector of 3 classes, as Ultralytics exports it. Written by `tideline init`: 'sure' values come from the model
# file or its authors; 'guessed' values are common defaults, with a way to check them. docs/formats/model.md lists every key.
version: 1
input:
  # sure: the image input: float32[1,3,640,640].
  tensor: images
  orientation: exif
  # sure: the file has no other size.
  size: [640, 640]
  # sure: Ultralytics' YOLO sees the whole image in its own aspect ratio.
  resize: letterbox
  pad: 114
  # sure: as its authors preprocess images.
  channels: rgb
  # sure: Ultralytics' models take values from 0 to 1.
  mean: 0
  std: 1
  # sure: the shape of the input: float32[1,3,640,640].
  layout: nchw
output:
  # sure: 400 candidate boxes, each with 4 + 3 values.
  steps:
    - boxes: {format: yolov8, score: 0.25}
    - nms: {iou: 0.45, boxes: 100}
  # sure: `names` in the file.
  labels: [person, bicycle, car]
