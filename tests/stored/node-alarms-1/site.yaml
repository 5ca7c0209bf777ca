{
 "version": 2,
 "nodes": [
  {
   "name": "gateway",
   "tier": "edge",
   "address": "127.77.0.77:27411"
  },
  {
   "name": "server",
   "tier": "cloud",
   "address": "127.77.0.77:27412"
  }
 ],
 "links": [
  {
   "from": "gateway",
   "to": "server",
   "bandwidth": "300kbit/s",
   "rtt": "0.1ms"
  }
 ],
 "source": "gateway"
}
