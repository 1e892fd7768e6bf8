/* Encodes photos for a net, given the net's format and rows x columns x channels:
 *
 *     encode photo.ppm 1x1-b32-k8-q50 256x256x3 photo.ic
 *
 * If its images were cropped or padded, add its fit, as in 256x256x3,crop.
 *
 * For a small file, give the net's codebook and a dash instead:
 *
 *     encode photo.ppm net.codebook - photo.ic
 *
 * More photos can follow, each with its own four arguments. */
#include "imgcalc.h"
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Reads a binary PPM (colour) or PGM (grey) file without comments. If that fails, `pixels` is NULL. */
static imgcalc_image read_image(const char *path) {
    imgcalc_image image = {0};
    char kind;
    int maximum;
    FILE *file = fopen(path, "rb");
    if (file && fscanf(file, "P%c %zu %zu %d", &kind, &image.columns, &image.rows, &maximum) == 4 && maximum == 255 &&
        (kind == '5' || kind == '6') && fgetc(file) != EOF) {
        image.channels = kind == '6' ? 3 : 1;
        image.length = image.rows * image.columns * image.channels;
        uint8_t *pixels = malloc(image.length);
        if (pixels && fread(pixels, 1, image.length, file) == image.length)
            image.pixels = pixels;
        else
            free(pixels);
    }
    if (file)
        fclose(file);
    return image;
}

static imgcalc_file encode_small(imgcalc_image image, const char *path) {
    static uint8_t bytes[8192]; /* A codebook takes about 3,300. */
    imgcalc_codebook codebook = {bytes, 0};
    FILE *file = fopen(path, "rb");
    if (file) {
        codebook.length = fread(bytes, 1, sizeof bytes, file);
        fclose(file);
    }
    return imgcalc_encode_small(image, codebook);
}

int main(int count, char **arguments) {
    int failed = 0;
    if (count < 5 || count % 4 != 1) {
        fprintf(stderr, "usage: encode PHOTO FORMAT ROWSxCOLUMNSxCHANNELS OUTPUT ...\n");
        return 2;
    }
    for (char **photo = arguments + 1; photo + 3 < arguments + count; photo += 4) {
        size_t rows = 0, columns = 0, channels = 0;
        char fit[32] = "";
        sscanf(photo[2], "%zux%zux%zu,%31s", &rows, &columns, &channels, fit);
        imgcalc_image image = read_image(photo[0]);
        if (!image.pixels) {
            fprintf(stderr, "%s: cannot be read as a binary PPM or PGM file with 8 bits per value\n", photo[0]);
            failed = 1;
            continue;
        }
        imgcalc_file encoded = strcmp(photo[2], "-") == 0 ? encode_small(image, photo[1])
                               : fit[0] ? imgcalc_encode_fitted(image, photo[1], fit, rows, columns, channels)
                                        : imgcalc_encode(image, photo[1], rows, columns, channels);
        FILE *out = encoded.error ? NULL : fopen(photo[3], "wb");
        int written = out && fwrite(encoded.bytes, 1, encoded.length, out) == encoded.length;
        if (out && fclose(out) != 0)
            written = 0;
        if (!written) {
            fprintf(stderr, "%s: %s\n", photo[0], encoded.error ? encoded.error : "the output cannot be written");
            failed = 1;
        }
        imgcalc_free(encoded);
        free((void *)image.pixels);
    }
    return failed;
}
