FROM localhost:1/python
WORKDIR /app
COPY *.py ./
