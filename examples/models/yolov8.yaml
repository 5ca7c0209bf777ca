# YOLOv8, v9, v11 and v12 trained on COCO, as exported by Ultralytics (`yolo export model=yolov8n.pt format=onnx`). The result is
# labelled boxes in image coordinates.
version: 1
input:
  size: [640, 640]
  resize: letterbox
  pad: 114
# For a fixed camera: skip frames without motion, and repeat the last result for at most 10 s (docs/guides/less-work.md).
gates: [{filter: motion}]
output:
  steps:
    - boxes: {format: yolov8, score: 0.4}
    - nms: {iou: 0.45}
  labels: [person, bicycle, car, motorcycle, airplane, bus, train, truck, boat, traffic light, fire hydrant, stop sign,
           parking meter, bench, bird, cat, dog, horse, sheep, cow, elephant, bear, zebra, giraffe, backpack, umbrella, handbag,
           tie, suitcase, frisbee, skis, snowboard, sports ball, kite, baseball bat, baseball glove, skateboard, surfboard,
           tennis racket, bottle, wine glass, cup, fork, knife, spoon, bowl, banana, apple, sandwich, orange, broccoli, carrot,
           hot dog, pizza, donut, cake, chair, couch, potted plant, bed, dining table, toilet, tv, laptop, mouse, remote,
           keyboard, cell phone, microwave, oven, toaster, sink, refrigerator, book, clock, vase, scissors, teddy bear,
           hair drier, toothbrush]
