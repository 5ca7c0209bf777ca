version: 1
input: {size: [4, 4], channels: grey}
output: {tensor: scores, steps: [softmax, topk: {k: 1}], labels: [left, right]}
model_sha256: "8ac1232a6e0f086c8aeaacf1a631ed6791f60903a89af22847f6dfbb989a71be"
accuracy: 1
exits: [{output: exit1, accuracy: 0.75}]
exit_curve: curve.json
gates:
  - {filter: motion, least: 0.001}
  - {cache: picture, distance: 4, size: 100, check: 0.02}
  - {cache: features, at: hidden, distance: 8, evict: lfu}
  - {exit: exit1, entropy: 1, share: 0.5}
