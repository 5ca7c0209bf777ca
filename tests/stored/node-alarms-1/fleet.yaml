{
 "version": 1,
 "cluster": "site.yaml",
 "models": [
  {
   "name": "square",
   "file": "square.onnx",
   "config": "square.yaml",
   "profiles": {
    "gateway": "square.gateway.json",
    "server": "square.server.json"
   }
  },
  {
   "name": "pump",
   "file": "pump.onnx",
   "config": "pump.yaml",
   "profiles": {
    "gateway": "pump.gateway.json",
    "server": "pump.server.json"
   }
  }
 ],
 "tasks": [
  {
   "name": "door",
   "frames": {
    "node_source": "door"
   },
   "source": "gateway",
   "rate": "10/s",
   "deadline": "30s",
   "events": [
    {
     "file": "coordinator/events.jsonl"
    },
    {
     "node_sink": "hook"
    }
   ],
   "model": "square",
   "max_loss": "10%"
  },
  {
   "name": "pump",
   "frames": {
    "node_source": "pump"
   },
   "source": "gateway",
   "rate": "1/s",
   "deadline": "30s",
   "events": [
    {
     "file": "coordinator/events.jsonl"
    },
    {
     "node_sink": "hook"
    }
   ],
   "model": "pump",
   "allowed_cuts": [
    "Clip_1",
    "all"
   ]
  },
  {
   "name": "posts",
   "frames": {
    "listen": "127.77.0.77:27430"
   },
   "source": "gateway",
   "rate": "5/s",
   "deadline": "30s",
   "events": [
    {
     "file": "coordinator/events.jsonl"
    }
   ],
   "model": "square",
   "max_loss": "10%"
  }
 ]
}
