# DS-CNN (tideline zoo ds-cnn) spots one of twelve keywords in a second of audio. Its input is 49 frames (40 ms long, 20 ms apart)
# of 10 MFCCs, as float32[1,1,49,10] in an .npy file (--input words.npy).
version: 1
shapes:
  input: [1, 1, 49, 10]
output:
  steps:
    - topk: {k: 3}
  labels: [down, go, left, "no", "off", "on", right, stop, up, "yes", silence, unknown]
