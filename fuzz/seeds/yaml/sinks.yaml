alarm: {mqtt: "127.0.0.1:1883", topic: "alarm/{task}", picture: true}
hook: {post: "http://127.0.0.1:8123/{task}", classes: [person], score: 0.6, changes: true}
archive: {file: events.jsonl}
