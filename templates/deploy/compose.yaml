# All signers of a cluster on one machine, to try them out: docker compose up --detach
name: "{{name}}"
services:
  "{{member}}":
    image: "{{image}}"
    hostname: "{{member}}"
    # The owner of the files that are mounted below. Only this user can read the keys.
    # Under rootless Docker, write "0:0", which is your own user there.
    user: "{{user}}"
    # An init process reaps the orphaned child processes of a state machine.
    init: true
    command:
      - signer
      - start
      - --manifest=/etc/musig/manifest.json
      - --addresses=/etc/musig/addresses.json
      - --access=/etc/musig/access.json
      - --listed-peers-only
      - --key=/run/musig/key.json
      - --token-file=/run/musig/credential
      - --store=/var/lib/musig/store
      - --rollback-file=/var/lib/musig/history
      - --api=https://0.0.0.0:7443
    environment:
      MUSIG_PASSPHRASE_FILE: /run/secrets/passphrase
    volumes:
      - ./config:/etc/musig:ro
      - ./keys/{{member}}.json:/run/musig/key.json:ro
      - ./keys/{{member}}.credential:/run/musig/credential:ro
      - ./data/{{member}}:/var/lib/musig
    ports:
      - 127.0.0.1:{{apiPort}}:7443
    healthcheck:
      test:
        - CMD
        - node
        - --eval
        - >-
          require('https').get('https://127.0.0.1:7443/healthz', { rejectUnauthorized: false },
          ({ statusCode }) => process.exit(statusCode === 200 ? 0 : 1))
      interval: 5s
      timeout: 5s
    restart: unless-stopped
    # A node admits fewer watchers with fewer open files, and Docker's default depends on the host.
    ulimits:
      nofile: 16512
    # Docker keeps logs without a limit by default.
    logging:
      driver: json-file
      options:
        max-size: 10m
        max-file: "5"
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
