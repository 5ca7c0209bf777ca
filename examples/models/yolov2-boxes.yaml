# YOLOv2 (tideline zoo yolov2) with postprocessing: COCO boxes instead of a 2.45 MB tensor. The anchors are those of the authors'
# yolov2.cfg, converted to pixels (32 per cell).
version: 1
input:
  size: [608, 608]
  resize: letterbox
  pad: 127
output:
  steps:
    - boxes:
        format: yolov2
        score: 0.25
        anchors: [[[18.33, 21.68], [59.98, 66], [106.83, 175.18], [252.25, 112.89], [312.66, 293.38]]]
        strides: [32]
    - nms: {iou: 0.45}
  labels: [person, bicycle, car, motorcycle, airplane, bus, train, truck, boat, traffic light, fire hydrant, stop sign,
           parking meter, bench, bird, cat, dog, horse, sheep, cow, elephant, bear, zebra, giraffe, backpack, umbrella, handbag,
           tie, suitcase, frisbee, skis, snowboard, sports ball, kite, baseball bat, baseball glove, skateboard, surfboard,
           tennis racket, bottle, wine glass, cup, fork, knife, spoon, bowl, banana, apple, sandwich, orange, broccoli, carrot,
           hot dog, pizza, donut, cake, chair, couch, potted plant, bed, dining table, toilet, tv, laptop, mouse, remote,
           keyboard, cell phone, microwave, oven, toaster, sink, refrigerator, book, clock, vase, scissors, teddy bear,
           hair drier, toothbrush]
