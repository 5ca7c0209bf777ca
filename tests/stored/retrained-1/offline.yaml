{
 "nodes": [
  {
   "name": "gateway",
   "tier": "edge",
   "address": "127.0.0.1:1",
   "slowdown": 1000
  },
  {
   "name": "server",
   "tier": "cloud",
   "address": "127.0.0.1:2"
  }
 ],
 "links": [
  {
   "from": "gateway",
   "to": "server",
   "bandwidth": "20Mbit/s",
   "rtt": "1ms"
  }
 ]
}
