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
   "rate": "20/s",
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
   "node": "gateway"
  },
  {
   "name": "yard",
   "frames": {
    "node_source": "yard"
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
   "max_loss": "5%"
  }
 ]
}
