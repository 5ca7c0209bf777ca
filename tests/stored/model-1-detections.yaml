output:
  tensors: [boxes, scores, classes]
  steps:
    - boxes: {format: detections, score: 0.5, columns: [y1, x1, y2, x2, score, class], background: first, relative: true,
              size: [512, 256]}
