/* Encodes images as `.ic` files, which contain exactly the integers that the images would produce in training.
 *
 * All functions may be called from several threads at once. */
#ifndef IMGCALC_H
#define IMGCALC_H

#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

/* An image as cameras deliver it: 8 bits per channel, row by row from the top, with the channels of a pixel side by side
 * and no gaps between rows. */
typedef struct imgcalc_image {
    const uint8_t *pixels;
    size_t length;   /* bytes at `pixels`: rows * columns * channels */
    size_t rows;
    size_t columns;
    size_t channels; /* 1 (grey) or 3 (red, green, blue) */
} imgcalc_image;

/* An `.ic` file, or the reason why there is none. Pass it to imgcalc_free() in both cases. */
typedef struct imgcalc_file {
    uint8_t *bytes; /* NULL if there is an error */
    size_t length;  /* of `bytes`; undefined if there is an error */
    char *error;    /* what is wrong and what is allowed, in UTF-8; NULL if there is no error */
} imgcalc_file;

/* Scales an image to the rows, columns (1 to 4096 each) and channels that the net needs, and encodes it in the net's format,
 * such as "1x1-b32-k8-q50". The image is not modified, and is not used after the call. */
imgcalc_file imgcalc_encode(imgcalc_image image, const char *format, size_t rows, size_t columns, size_t channels);

/* Like imgcalc_encode(), for a net whose package names a fit, such as "crop" or "pad". imgcalc_encode() stretches. */
imgcalc_file imgcalc_encode_fitted(imgcalc_image image, const char *format, const char *fit, size_t rows, size_t columns,
                                   size_t channels);

/* The contents of a `.codebook` file, which `imgcalc deploy` writes next to the package. */
typedef struct imgcalc_codebook {
    const uint8_t *bytes;
    size_t length;
} imgcalc_codebook;

/* Like imgcalc_encode(), but writes a small file that can be read only with the same codebook. The codebook sets the format,
 * the size, the fit and the channels. */
imgcalc_file imgcalc_encode_small(imgcalc_image image, imgcalc_codebook codebook);

/* Frees the memory of a file. Call it once for each file. */
void imgcalc_free(imgcalc_file file);

#ifdef __cplusplus
}
#endif

#endif
