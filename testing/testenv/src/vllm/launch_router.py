#!/usr/bin/env python3
from vllm_router.launch_router import main

if __name__ == "__main__":
    main()
