version: 1
input: {size: [96, 96]}
output: {steps: [softmax, topk: {k: 1}], labels: [left, right]}
model_sha256: "8ac1232a6e0f086c8aeaacf1a631ed6791f60903a89af22847f6dfbb989a71be"
accuracy: 0.9
