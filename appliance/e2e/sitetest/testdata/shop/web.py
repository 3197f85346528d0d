import shop


def app(environ, respond):
    worker = shop.query("SELECT version FROM beats WHERE at > now() - interval '5 s' ORDER BY at DESC LIMIT 1")
    respond("200 OK", [])
    return [f"web={shop.VERSION} worker={worker and worker[0]}".encode()]
