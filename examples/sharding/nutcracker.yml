balsa:
  listen: 127.0.0.1:7000
  redis: true
  hash: murmur
  hash_tag: "{}"
  distribution: ketama
  # Ejecting a cluster would move its keys to another one, which does not have them.
  auto_eject_hosts: false
  timeout: 15000
  servers:
    - 127.0.0.1:7001:1 a
    - 127.0.0.1:7002:1 b
