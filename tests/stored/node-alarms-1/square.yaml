{
 "input": {
  "size": [
   96,
   96
  ]
 },
 "output": {
  "steps": [
   {
    "boxes": {
     "format": "detections",
     "score": 0.5,
     "score_margin": 0.1
    }
   }
  ]
 }
}
