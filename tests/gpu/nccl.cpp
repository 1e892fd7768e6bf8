// NCCL, through a shared file. Like the real one, it waits forever for a process that is gone.

namespace {

constexpr size_t CHUNK = 1 << 20, RANKS_MAX = 8;
struct Meeting {
    std::atomic<long> arrived;
    struct { long gpu, count, type; } ranks[RANKS_MAX];
    char data[RANKS_MAX][CHUNK];
};
struct Comm {
    Meeting *meeting;
    int size, rank;
    long rounds = 0;
    void wait() {
        ++meeting->arrived;
        for (++rounds; meeting->arrived < rounds * size;) usleep(100);
    }
    template <typename T> void sum(void *to, size_t bytes) {
        for (size_t at = 0; at < bytes / sizeof(T); ++at) {
            T sum = 0;
            for (int other = 0; other < size; ++other) sum += ((T *)meeting->data[other])[at];
            ((T *)to)[at] = sum;
        }
    }
};
constexpr int INVALID_ARGUMENT = 4, INVALID_USAGE = 5;

} // namespace

struct NcclId { char path[128]; };

extern "C" {

const char *ncclGetErrorString(int result) { return result == INVALID_USAGE ? "invalid usage" : "invalid argument"; }

int ncclGetUniqueId(NcclId *id) {
    snprintf(id->path, sizeof id->path, "%s/standin-nccl-XXXXXX", setting("TMPDIR", "/tmp").c_str());
    const int file = mkstemp(id->path);
    // Like the real library, it prints to stdout unless it is given a file.
    if (FILE *log = getenv("NCCL_DEBUG") ? fopen(setting("NCCL_DEBUG_FILE", "/dev/stdout").c_str(), "a") : nullptr) {
        fputs("NCCL version 2.28.9+cuda13.0\n", log);
        fclose(log);
    }
    return ftruncate(file, sizeof(Meeting)) | close(file);
}

int ncclCommInitRank(Comm **made, int size, NcclId id, int rank) {
    const int file = open(id.path, O_RDWR);
    Comm *comm = *made = new Comm{(Meeting *)mmap(nullptr, sizeof(Meeting), PROT_READ | PROT_WRITE, MAP_SHARED, file, 0), size, rank};
    close(file);
    comm->meeting->ranks[rank].gpu = visible.at(current);
    comm->wait();
    unlink(id.path);
    note("nccl rank=%d of %d gpu=%d", rank, size, visible.at(current));
    for (int other = 0; other < size; ++other)
        if (other != rank && comm->meeting->ranks[other].gpu == visible.at(current)) return INVALID_USAGE; // "Duplicate GPU"
    return 0;
}

int ncclAllReduce(const void *from, void *to, size_t count, int type, int operation, Comm *comm, void *) {
    const size_t width = type == 1 ? 1 : type == 4 ? 8 : type == 7 ? 4 : 0;
    if (!width || operation != 0 || (count && !(uintptr_t(from) & uintptr_t(to) & TAG))) return INVALID_ARGUMENT;
    ++counts.sums;
    trace("ncclAllReduce " + std::to_string(count * width));
    auto &ranks = comm->meeting->ranks;
    ranks[comm->rank].count = count, ranks[comm->rank].type = type;
    comm->wait();
    for (int other = 0; other < comm->size; ++other)
        if (ranks[other].count != long(count) || ranks[other].type != type) return note("MISMATCH in ncclAllReduce"), INVALID_USAGE;
    for (size_t done = 0; done < count * width; done += CHUNK) {
        const size_t bytes = std::min(CHUNK, count * width - done);
        memcpy(comm->meeting->data[comm->rank], (char *)untagged(from) + done, bytes);
        comm->wait();
        void *const part = (char *)untagged(to) + done;
        type == 1 ? comm->sum<uint8_t>(part, bytes) : type == 4 ? comm->sum<int64_t>(part, bytes) : comm->sum<float>(part, bytes);
        comm->wait();
    }
    return 0;
}

int ncclCommAbort(Comm *comm) {
    munmap(comm->meeting, sizeof(Meeting));
    delete comm;
    return 0;
}

}
