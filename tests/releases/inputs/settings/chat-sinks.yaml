team: {post: "http://127.0.0.1:8080/team", format: chat, changes: true, cooldown: 1h}
