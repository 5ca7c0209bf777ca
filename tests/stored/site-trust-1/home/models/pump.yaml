{
 "input": {
  "window": {
   "length": 2
  },
  "fields": [
   "v"
  ]
 },
 "values": [
  {
   "name": "level"
  }
 ]
}
