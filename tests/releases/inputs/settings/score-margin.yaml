input:
  size: [96, 96]
  channels: bgr
output:
  steps:
    - boxes: {format: detections, score: 0.5, score_margin: 0.1}
  labels: [person, car]
