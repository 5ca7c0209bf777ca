alarm: {mqtt: "127.0.0.1:1883", topic: "alarm/{task}", picture: true}
hook: {post: "http://127.0.0.1:8123/{task}", classes: [person], score: 0.6, changes: true}
phone: {post: "http://127.0.0.1:8080/door", format: ntfy, picture: true, hours: ["22:00-06:00"], cooldown: 5min}
archive: {file: events.jsonl}
