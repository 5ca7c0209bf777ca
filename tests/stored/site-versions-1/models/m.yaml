{
 "input": {
  "size": [
   64,
   32
  ],
  "channels": "grey"
 },
 "output": {
  "steps": [
   {
    "boxes": {
     "format": "detections",
     "score": 0.5
    }
   }
  ]
 }
}
