# Three coordinators, the scaler and their credentials on one machine: `docker compose up --detach` or
# `podman-compose up --detach` in this folder. Workers run in the scaler's container, as described in pools.toml.
name: imgcalc

x-program: &program
  image: ${IMGCALC_IMAGE:-imgcalc:0.7.0}
  restart: unless-stopped
  # Workers need 20 s to hand back their tasks.
  stop_grace_period: 30s
  depends_on:
    credentials: { condition: service_completed_successfully }

# For a base in an object store, add AWS_ACCESS_KEY_ID and the like.
x-environment: &environment
  IMGCALC_DATA_DIR: /var/lib/imgcalc
  IMGCALC_LOG_FORMAT: ${IMGCALC_LOG_FORMAT:-text}

x-coordinator: &coordinator
  <<: *program
  entrypoint:
  - imgcalc
  - coordinator
  - --peers=1=coordinator-1:4700,2=coordinator-2:4700,3=coordinator-3:4700
  - --rejoin
  - --listen=0.0.0.0:4700
  - --credentials=/etc/imgcalc/peer
  environment: *environment

services:
  # An existing CA is reused, because running programs trust it. All other credentials are renewed.
  credentials:
    image: ${IMGCALC_IMAGE:-imgcalc:0.7.0}
    command:
    - sh
    - -ec
    - |
      hosts=coordinator-1,coordinator-2,coordinator-3,localhost,127.0.0.1
      cd "$$(mktemp -d)"
      if [ -e /etc/imgcalc/ca/key.pem ]; then
        ln -s /etc/imgcalc/ca ca
        imgcalc certs add . --role worker --name worker
        imgcalc certs add . --role client --name client
        imgcalc certs add . --role peer --name peer --hosts $$hosts
      else
        imgcalc certs new . --hosts $$hosts
        cp -R ca /etc/imgcalc
      fi
      cp -Rf peer worker client /etc/imgcalc
      rm -R ./*
    volumes: ["ca:/etc/imgcalc/ca", "peer:/etc/imgcalc/peer", "worker:/etc/imgcalc/worker", "client:/etc/imgcalc/client"]

  coordinator-1:
    <<: *coordinator
    command: [--id=1]
    ports: ["127.0.0.1:4701:4700"]
    volumes: ["coordinator-1:/var/lib/imgcalc", "peer:/etc/imgcalc/peer:ro", "base:/base"]
  coordinator-2:
    <<: *coordinator
    command: [--id=2]
    ports: ["127.0.0.1:4702:4700"]
    volumes: ["coordinator-2:/var/lib/imgcalc", "peer:/etc/imgcalc/peer:ro", "base:/base"]
  coordinator-3:
    <<: *coordinator
    command: [--id=3]
    ports: ["127.0.0.1:4703:4700"]
    volumes: ["coordinator-3:/var/lib/imgcalc", "peer:/etc/imgcalc/peer:ro", "base:/base"]

  # Commands such as `docker exec imgcalc-scaler imgcalc ls` run here, too.
  scaler:
    <<: *program
    container_name: imgcalc-scaler
    command: [imgcalc, scale, /etc/imgcalc/pools.toml]
    environment:
      <<: *environment
      IMGCALC_TO: coordinator-1:4700,coordinator-2:4700,coordinator-3:4700
      IMGCALC_CREDENTIALS: /etc/imgcalc/client
    # To give the workers your GPUs, install the NVIDIA Container Toolkit and uncomment this line.
    # devices: [nvidia.com/gpu=all]
    # The default of 64 MB is too little for NCCL to train on several GPUs. Only what is used takes memory.
    shm_size: 8gb
    volumes:
    - scaler:/var/lib/imgcalc
    - client:/etc/imgcalc/client:ro
    - worker:/etc/imgcalc/worker:ro
    - base:/base
    - ./pools.toml:/etc/imgcalc/pools.toml:ro
    - ${IMGCALC_IMAGES:-.}:/images:ro

volumes: { ca: {}, peer: {}, worker: {}, client: {}, base: {}, scaler: {}, coordinator-1: {}, coordinator-2: {}, coordinator-3: {} }
