output:
  steps:
    - boxes: {format: rows, score: 0.25, objectness: false, corners: true, relative: true, size: [640, 480], scores: softmax,
              background: last, classes: 80}
