phone: {post: "http://127.0.0.1:8080/door", format: ntfy, picture: true, cooldown: 5min, hours: "22:00-06:00"}
broker: {mqtt: "mqtts://127.0.0.1", certificate: client.pem, key: client.key, client_id: gateway}
